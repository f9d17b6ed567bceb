// SPDX-License-Identifier: Apache-2.0
// The part of Home that returns free space to the host and takes it back.
#include <bit>
#include <utility>

#include "chunkd/store/files/home.h"
#include "common/base/assert.h"

namespace lumeofs::store {

FileRange Home::range_of(Words words) const {
    const uint32_t per_file = units_per_file_ / 64;
    return {files_[words.first / per_file].file.get(),
            words.first % per_file * kWordBytes,
            words.count * kWordBytes};
}

void Home::set_holes(Words words, bool hole) {
    FileState& state = files_[words.first / (units_per_file_ / 64)];
    for (uint32_t word = words.first; word < words.first + words.count; ++word) {
        if (holes_[word] == hole) continue;
        LFS_ASSERT(used_[word] == 0);
        holes_[word] = hole;
        state.holes = hole ? state.holes + 1 : state.holes - 1;
        total_units_ = hole ? total_units_ - 64 : total_units_ + 64;
        free_written_ -= static_cast<uint64_t>(std::popcount(std::exchange(written_[word], 0)));
    }
}

Status Home::settle_holes() {
    LFS_ASSIGN(const bool has_punched, fs_.exists(holes_marker()));
    for (size_t index = 0; index < files_.size(); ++index)
        LFS_TRY(settle_holes(index, has_punched));
    return ok_status();
}

// A sparse copy of the directory may also have holes in used words, which need their space back.
Status Home::settle_holes(size_t index, bool has_punched) {
    File& file = *files_[index].file;
    const uint64_t size = uint64_t{files_[index].units} * kUnitBytes;
    const uint64_t allocated = file.allocated_bytes();
    if (allocated >= size) return ok_status();
    if (!has_punched) {
        const Status filled = file.allocate(0, size);
        if (filled.code() != Errc::nospc) return filled.is_ok() ? file.sync() : filled;
    }
    const auto allocate = [&file](uint64_t offset, uint64_t length) {
        const Status status = file.allocate(offset, length);
        return status.code() == Errc::nospc ? ok_status() : status;
    };
    const auto first = static_cast<uint32_t>(index * units_per_file_ / 64);
    const uint32_t end = first + files_[index].units / 64;
    const auto free = std::count(used_.begin() + first, used_.begin() + end, uint64_t{0});
    const uint64_t expected = size - static_cast<uint64_t>(free) * kWordBytes;
    const bool is_settled = allocated >= expected && allocated - expected < kWordBytes;
    for (uint32_t from = first, to = first; from < end; from = to) {
        const bool is_free = used_[from] == 0;
        while (to < end && (used_[to] == 0) == is_free) ++to;
        const FileRange run = range_of({from, to - from});
        const Status punched =
            is_free && !is_settled ? file.punch(run.offset, run.length) : ok_status();
        if (is_free && punched.code() != Errc::opnotsupp) {
            if (punched.code() != Errc::nospc) LFS_TRY(punched);
            set_holes({from, to - from}, true);
        } else if (!is_settled) {
            LFS_TRY(allocate(run.offset, run.length));
        }
    }
    if (is_settled) return ok_status();
    LFS_TRY(allocate(size - size % kWordBytes, size % kWordBytes));
    return file.sync();
}

uint64_t Home::returnable_bytes() const {
    const uint64_t words = total_units_ / 64;
    return (words - std::min(words, occupied_words_)) * kWordBytes;
}

std::optional<FileRange> Home::begin_return(uint64_t bytes) {
    LFS_ASSERT(returning_.count == 0);
    const auto is_free = [this](uint32_t word) {
        return used_[word] == 0 && !holes_[word] && exists(word * 64 + 63);
    };
    for (size_t seen = 0; seen < used_.size() && bytes >= kWordBytes; ++seen) {
        if (return_cursor_ == 0) return_cursor_ = static_cast<uint32_t>(used_.size());
        if (!is_free(--return_cursor_)) continue;
        const uint32_t end = return_cursor_ + 1;
        while (end - return_cursor_ < bytes / kWordBytes &&
               return_cursor_ % (units_per_file_ / 64) != 0 && is_free(return_cursor_ - 1))
            --return_cursor_;
        returning_ = {return_cursor_, end - return_cursor_};
        ++returns_;
        set_holes(returning_, true);
        return range_of(returning_);
    }
    return std::nullopt;
}

void Home::finish_return(bool may_be_hole) {
    if (!may_be_hole) set_holes(returning_, false);
    returning_ = {};
}

// One allocation spans several holes. XFS needs room for the words between them too.
std::optional<Home::Growth> Home::plan_refill(uint64_t room) const {
    const auto file =
        std::ranges::find_if(files_, [](const FileState& one) { return one.holes > 0; });
    if (file == files_.end() || room < kWordBytes) return std::nullopt;
    const auto index = static_cast<size_t>(file - files_.begin());
    Words words{static_cast<uint32_t>(index * units_per_file_ / 64), 0};
    while (!holes_[words.first]) ++words.first;
    uint64_t wanted = std::clamp<uint64_t>(options_.step / kWordBytes, 1, file->holes);
    for (; wanted > 0 && words.count < room / kWordBytes; ++words.count) {
        if (holes_[words.first + words.count]) --wanted;
    }
    const FileRange span = range_of(words);
    return Growth{index,
                  0,
                  {path_of(index), {.create = true, .direct = true}, span.offset, span.length},
                  returns_};
}

Status Home::refill(const Growth& growth) {
    const Allocation& span = growth.allocation;
    LFS_TRY(files_[growth.file].file->allocate(span.offset, span.length));
    LFS_TRY(sync_file(growth.file));
    const uint64_t first = growth.file * units_per_file_ / 64 + span.offset / kWordBytes;
    set_holes({static_cast<uint32_t>(first), static_cast<uint32_t>(span.length / kWordBytes)},
              false);
    return ok_status();
}

}  // namespace lumeofs::store
