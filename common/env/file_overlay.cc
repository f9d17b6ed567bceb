// SPDX-License-Identifier: Apache-2.0
#include "common/env/file_overlay.h"

#include <algorithm>

namespace lumeofs {
namespace {

constexpr uint64_t kFetchStep = 1 << 20;
constexpr uint64_t kSector = Buffer::kAlignment;

template <typename Writes>
size_t apply_writes(const Writes& writes, uint64_t offset, MutableView into, size_t count) {
    const uint64_t end = offset + into.size();
    for (const auto& write : writes) {
        if (write->end <= offset || write->offset >= end) continue;
        uint64_t at = write->offset;
        for (const Buffer& part : write->parts) {
            const uint64_t from = std::max(at, offset), to = std::min(at + part.size(), end);
            if (from < to) std::memcpy(&into[from - offset], part.data() + (from - at), to - from);
            at += part.size();
        }
        count = std::max<size_t>(count, std::min(write->end, end) - offset);
    }
    return count;
}

}  // namespace

// A bad sector must cost no other block.
bool FileOverlay::Fetched::step(File& file) {
    const bool careful = read < careful_until;
    const uint64_t length = std::min(careful ? kSector : kFetchStep, data.size() - read);
    const auto got = file.read_at(offset + read, data.mutable_view().subspan(read, length));
    if (got.code() == Errc::nomem) return true;  // says nothing about the sector
    if (!got && !careful) {
        careful_until = read + length;
        return true;
    }
    if (!got) errors[offset + read] = got.status();
    const uint64_t count = got ? *got : length;
    read += count;
    if (read == data.size() && read >= Buffer::kBulkBytes && errors.empty())
        data.precompute_checksums();
    return count == length && read < data.size();
}

FileOverlay::WritePtr FileOverlay::add_write(uint64_t offset, const std::vector<Buffer>& parts) {
    uint64_t end = offset;
    for (const Buffer& part : parts) end += part.size();
    writes_.push_back(std::make_shared<Write>(Write{offset, end, parts}));
    for (const auto& weak : fetched_) {
        const FetchedPtr range = weak.lock();
        if (range && offset < range->end && range->offset < end)
            range->newer.push_back(writes_.back());
    }
    return writes_.back();
}

void FileOverlay::begin_fetch(const FetchedPtr& range) {
    std::erase_if(fetched_, [](const auto& weak) { return weak.expired(); });
    fetched_.push_back(range);
    range->data = Buffer::allocate(range->end - range->offset);
    for (const WritePtr& write : writes_) {
        if (write->offset < range->end && range->offset < write->end) range->newer.push_back(write);
    }
}

bool FileOverlay::is_being_written(uint64_t offset, uint64_t length) const {
    return std::ranges::any_of(writes_, [=](const WritePtr& write) {
        return write->offset <= offset && offset + length <= write->end;
    });
}

FileOverlay::FetchedPtr FileOverlay::find_fetched(uint64_t offset, uint64_t length) const {
    for (const auto& weak : fetched_) {
        FetchedPtr range = weak.lock();
        if (range && range->ready && range->offset <= offset && offset + length <= range->end)
            return range;
    }
    return nullptr;
}

std::optional<Result<size_t>> FileOverlay::read(uint64_t offset, MutableView into) const {
    if (is_being_written(offset, into.size())) return patch(offset, into, 0);
    const FetchedPtr range = find_fetched(offset, into.size());
    if (!range) return std::nullopt;
    for (const auto& [at, error] : range->errors) {
        const bool rewritten = std::ranges::any_of(range->newer, [block = at](const auto& write) {
            return write->offset <= block && block + kSector <= write->end;
        });
        if (!rewritten && at < offset + into.size() && offset < at + kSector) return error;
    }
    const uint64_t skip = offset - range->offset;
    const size_t count = std::min<uint64_t>(into.size(), range->read - std::min(skip, range->read));
    if (range->data.data() + skip != into.data())
        std::copy_n(range->data.data() + skip, count, into.data());
    std::ranges::fill(into.subspan(count), 0);
    return apply_writes(range->newer, offset, into, count);
}

size_t FileOverlay::patch(uint64_t offset, MutableView into, size_t count) const {
    std::ranges::fill(into.subspan(count), 0);
    return apply_writes(writes_, offset, into, count);
}

}  // namespace lumeofs
