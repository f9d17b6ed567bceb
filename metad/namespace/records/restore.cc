// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/records/restore.h"

#include "metad/namespace/records/row_access.h"

namespace lumeofs::metad::record {
namespace {

constexpr const char* kRestoredWord = "restored";
constexpr const char* kUnlocatedWord = "unlocated";
constexpr const char* kLocatingWord = "locating";

std::string newer_word(uint64_t generation) { return "newer " + std::to_string(generation); }
std::string reviewed_word(uint64_t generation) { return "reviewed " + std::to_string(generation); }
std::string freed_word(uint64_t generation) { return "freed " + std::to_string(generation); }

}  // namespace

std::optional<OutdatedMetadata> OutdatedMetadata::load(const Records& records) {
    const DirectiveRow* row = find_row(records, Kind::outdated);
    if (row == nullptr) return std::nullopt;
    return OutdatedMetadata{row->amount};
}

RecordChange OutdatedMetadata::save() const {
    return RecordChange({.kind = Kind::outdated, .amount = generation});
}

std::optional<Adoption> Adoption::load(const Records& records) {
    const DirectiveRow* row = find_row(records, Kind::adoption);
    if (row == nullptr) return std::nullopt;
    return Adoption{row->amount};
}

RecordChange Adoption::save() const {
    return RecordChange({.kind = Kind::adoption, .amount = generation});
}

std::optional<RestorePoint> RestorePoint::load(const Records& records) {
    const DirectiveRow* row = find_row(records, Kind::backup, {}, kRestoredWord);
    if (row == nullptr) return std::nullopt;
    return RestorePoint{static_cast<Nanos>(row->amount)};
}

RecordChange RestorePoint::save() const {
    return RecordChange(
        {.kind = Kind::backup, .word = kRestoredWord, .amount = static_cast<uint64_t>(time)});
}

std::optional<UnlocatedChunks> UnlocatedChunks::load(const Records& records) {
    const DirectiveRow* row = find_row(records, Kind::backup, {}, kUnlocatedWord);
    if (row == nullptr) return std::nullopt;
    return UnlocatedChunks{ChunkId{row->amount}};
}

RecordChange UnlocatedChunks::save() const {
    return RecordChange(
        {.kind = Kind::backup, .word = kUnlocatedWord, .amount = last_restored.value});
}

bool FirstSearch::exists(const Records& records) {
    return find_row(records, Kind::backup, {}, kLocatingWord) != nullptr;
}

RecordChange FirstSearch::save() {
    return RecordChange({.kind = Kind::backup, .word = kLocatingWord});
}

std::optional<NewerFileCount> NewerFileCount::load(const Records& records, uint64_t generation) {
    const DirectiveRow* row = find_row(records, Kind::backup, {}, newer_word(generation));
    if (row == nullptr) return std::nullopt;
    return NewerFileCount{generation, row->amount};
}

RecordChange NewerFileCount::save() const {
    return RecordChange({.kind = Kind::backup, .word = newer_word(generation), .amount = files});
}

bool RestoreReviewed::exists(const Records& records, uint64_t generation) {
    return find_row(records, Kind::backup, {}, reviewed_word(generation)) != nullptr;
}

RecordChange RestoreReviewed::save() const {
    return RecordChange({.kind = Kind::backup, .word = reviewed_word(generation)});
}

bool UnknownFreed::exists(const Records& records, uint64_t generation) {
    return find_row(records, Kind::backup, {}, freed_word(generation)) != nullptr;
}

RecordChange UnknownFreed::save() const {
    return RecordChange({.kind = Kind::backup, .word = freed_word(generation)});
}

}  // namespace lumeofs::metad::record
