// SPDX-License-Identifier: Apache-2.0
#include "chunkd/store/files/home.h"

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <numeric>
#include <utility>

#include "chunkd/store/files/index_format.h"
#include "common/base/assert.h"
#include "common/base/planted_bug.h"
#include "common/base/words.h"

namespace lumeofs::store {
namespace {

constexpr uint64_t kFillPiece = 1 << 20;
constexpr uint64_t kFillAtOnce = 8 << 20;  // when a small direct write finds no written space
constexpr uint32_t kLargeUnits = 33;       // larger than the writes that want written space

bool bit(const std::vector<uint64_t>& map, uint32_t at) {
    return (map[at / 64] >> (at % 64) & 1) != 0;
}

}  // namespace

Home::Home(FileSystem& fs, HomeOptions options)
    : fs_(fs),
      options_(std::move(options)),
      units_per_file_(static_cast<uint32_t>(options_.file_size / kUnitBytes)),
      files_max_(kNoUnit / units_per_file_) {
    LFS_ASSERT(units_per_file_ > 0 && units_per_file_ % 64 == 0);
}

std::string Home::path_of(size_t index) const {
    return fmt::format("{}/home/{:06}", options_.dir, index);
}

Result<std::unique_ptr<File>> Home::open_file(size_t index) {
    return fs_.open(path_of(index), {.create = true, .direct = true});
}

Status Home::open() {
    LFS_ASSIGN(auto names, fs_.list(options_.dir + "/home"));
    size_t count = 0;
    for (const std::string& name : names) {
        const uint64_t index = parse_number(name).value_or(UINT64_MAX);
        if (index < files_max_) count = std::max<size_t>(count, index + 1);
    }
    for (size_t index = 0; index < count; ++index) {
        FileState state;
        LFS_ASSIGN(state.file, open_file(index));
        LFS_ASSIGN(uint64_t size, state.file->size());
        state.units = static_cast<uint32_t>(std::min<uint64_t>(size / kUnitBytes, units_per_file_));
        total_units_ += state.units;
        if (index + 2 >= count) dirty_files_.insert(index);  // its growth may not be durable
        files_.push_back(std::move(state));
    }
    resize_maps();
    return ok_status();
}

void Home::resize_maps() {
    used_.resize(files_.size() * units_per_file_ / 64, 0);
    written_.resize(used_.size(), 0);
    in_limbo_.resize(used_.size(), 0);
    holes_.resize(used_.size());
}

bool Home::exists(uint32_t unit) const {
    const size_t index = unit / units_per_file_;
    return index < files_.size() && unit % units_per_file_ < files_[index].units &&
           !holes_[unit / 64];
}

bool Home::used(uint32_t unit) const { return exists(unit) && bit(used_, unit); }
bool Home::written(uint32_t unit) const { return bit(written_, unit); }

void Home::set_used(uint32_t unit, bool used) {
    LFS_ASSERT(exists(unit) && bit(used_, unit) != used);
    if (used_[unit / 64] == 0) ++occupied_words_;
    used_[unit / 64] ^= uint64_t{1} << (unit % 64);
    if (used_[unit / 64] == 0) --occupied_words_;
    dirty_pages_.insert(unit / kUnitsPerAllocPage);
    used_units_ += used ? 1 : uint64_t(-1);
    if (written(unit)) free_written_ += used ? uint64_t(-1) : 1;
}

void Home::set_written(uint32_t unit) {
    if (written(unit) || holes_[unit / 64]) return;
    written_[unit / 64] |= uint64_t{1} << (unit % 64);
    dirty_pages_.insert(unit / kUnitsPerAllocPage);
    if (!bit(used_, unit)) ++free_written_;
}

Status Home::grow_file(size_t index, uint32_t units) {
    FileState& state = files_[index];
    LFS_TRY(state.file->allocate(uint64_t{state.units} * kUnitBytes, uint64_t{units} * kUnitBytes));
    LFS_TRY(state.file->sync());
    ++syncs_;
    state.units += units;
    total_units_ += units;
    return ok_status();
}

Status Home::bring_back(uint32_t unit) {
    const size_t index = unit / units_per_file_;
    while (files_.size() <= index) {
        FileState state;
        LFS_ASSIGN(state.file, open_file(files_.size()));
        files_.push_back(std::move(state));
    }
    resize_maps();
    lost_space_ = true;
    FileState& state = files_[index];
    state.lost_from = std::min(state.lost_from, state.units);
    const auto step = static_cast<uint32_t>(options_.step / kUnitBytes);
    const uint32_t wanted = (unit % units_per_file_ / step + 1) * step;
    LFS_TRY(grow_file(index, std::min(wanted, units_per_file_) - state.units));
    return fs_.sync_dir(options_.dir + "/home");
}

void Home::forget_used() {
    shared_.clear();
    for (uint32_t unit = 0; unit < used_.size() * 64; ++unit) {
        if (used(unit)) set_used(unit, false);
    }
}

Status Home::add_file() {
    FileState state;
    LFS_ASSIGN(state.file, open_file(files_.size()));
    LFS_TRY(state.file->sync());
    LFS_TRY(fs_.sync_dir(options_.dir + "/home"));
    files_.push_back(std::move(state));
    resize_maps();
    return ok_status();
}

std::optional<Home::Growth> Home::plan_growth(uint64_t bytes, bool is_needed) const {
    const uint64_t words = total_units_ / 64;
    const uint64_t in_runs = (words - std::min(words, occupied_words_)) * 64;
    const uint64_t usable = bytes >= uint64_t{kLargeUnits} * kUnitBytes ? in_runs : free_units();
    if (usable * kUnitBytes >= bytes + options_.step / 2) return std::nullopt;
    const uint64_t room = options_.room();
    if (room < (is_needed ? kUnitBytes : 2 * options_.step + bytes)) return std::nullopt;
    if (auto holes = plan_refill(room)) return holes;
    const bool is_new = files_.empty() || files_.back().units >= units_per_file_;
    const size_t file = files_.size() - (is_new ? 0 : 1);
    if (file >= files_max_) return std::nullopt;
    const uint64_t from = is_new ? 0 : files_.back().units;
    const uint64_t units =
        std::min(std::min(options_.step, room) / kUnitBytes, units_per_file_ - from);
    return Growth{
        file,
        static_cast<uint32_t>(from + units),
        {path_of(file), {.create = true, .direct = true}, from * kUnitBytes, units * kUnitBytes}};
}

Status Home::finish_growth(const Growth& growth) {
    // A hole may have been punched into the range since it was allocated.
    if (growth.units == 0) return growth.returns == returns_ ? refill(growth) : ok_status();
    if (growth.file == files_.size()) LFS_TRY(add_file());
    const uint32_t has = files_[growth.file].units;
    return has >= growth.units ? ok_status() : grow_file(growth.file, growth.units - has);
}

// False: the disk has no room for it.
Result<bool> Home::grow(uint32_t units_wanted) {
    const uint64_t room = options_.room() / kUnitBytes;
    if (room == 0) return false;
    if (const auto holes = plan_refill(room * kUnitBytes)) {
        const Status filled = refill(*holes);
        if (filled.code() != Errc::nospc) LFS_TRY(filled);
        return filled.is_ok();
    }
    if (files_.empty() || files_.back().units >= units_per_file_) {
        if (files_.size() >= files_max_) return false;
        LFS_TRY(add_file());
    }
    const uint64_t step = std::max<uint64_t>(options_.step / kUnitBytes, units_wanted);
    const uint64_t units = std::min({step, room, uint64_t{units_per_file_} - files_.back().units});
    Status grown = grow_file(files_.size() - 1, static_cast<uint32_t>(units));
    if (grown.code() == Errc::nospc) return false;
    LFS_TRY(grown);
    return true;
}

// Takes free units from `from` on, around the end once, until `count` are there.
void Home::collect(std::vector<uint32_t>& out, uint32_t count, uint32_t from, bool written_only) {
    const auto words = static_cast<uint32_t>(used_.size());
    if (words == 0) return;
    if (from / 64 >= words) from = 0;
    uint32_t word = from / 64;
    uint64_t mask = ~uint64_t{0} << (from % 64);
    for (uint32_t seen = 0; seen <= words && out.size() < count; ++seen) {
        uint64_t free = holes_[word] ? 0 : ~used_[word] & mask;
        if (written_only) free &= written_[word];
        while (free != 0 && out.size() < count) {
            const uint32_t unit = word * 64 + static_cast<uint32_t>(std::countr_zero(free));
            free &= free - 1;
            if (!exists(unit)) continue;
            set_used(unit, true);
            out.push_back(unit);
        }
        mask = ~uint64_t{0};
        word = word + 1 == words ? 0 : word + 1;
    }
}

// `from` if the units there are free, or else the next run of 64. A large write must not be
// scattered over the gaps that small chunks have left.
uint32_t Home::find_free_run(uint32_t from, uint32_t count) const {
    uint32_t end = from;
    while (end < from + count && exists(end) && !bit(used_, end)) ++end;
    if (end == from + count || occupied_words_ >= total_units_ / 64) return from;
    for (size_t seen = 0; seen < used_.size(); ++seen) {
        const auto word = static_cast<uint32_t>((run_cursor_ / 64 + seen) % used_.size());
        if (used_[word] == 0 && !holes_[word] && exists(word * 64 + 63)) return word * 64;
    }
    return from;
}

Result<std::vector<uint32_t>> Home::allocate(uint32_t count, uint32_t hint, bool direct) {
    while (free_units() < count) {
        LFS_ASSIGN(bool grown, grow(count));
        if (!grown) return Status(Errc::nospc, options_.dir + ": no home space left");
    }
    std::vector<uint32_t> units;
    units.reserve(count);
    const bool large = count >= kLargeUnits;
    uint32_t& cursor = large ? run_cursor_ : direct ? cursor_ : image_cursor_;
    const uint32_t from = hint != kNoUnit ? hint + 1 : cursor;
    const uint64_t bytes = uint64_t{count} * kUnitBytes;
    const bool small = direct && bytes <= kFillPiece / 2;
    if (small) fill_credit_ = std::min(fill_credit_ + 2 * bytes, options_.fill_ahead);
    if (small && options_.fill_ahead > 0 && free_written_ < count) {
        for (uint64_t filled = 0; filled < kFillAtOnce;) {
            LFS_ASSIGN(uint32_t more, fill_piece());
            if (more == 0) break;
            filled += uint64_t{more} * kUnitBytes;
        }
        LFS_TRY(sync_all());
    }
    for (uint32_t next = from; large && units.size() < count; next = cursor = units.back() + 1) {
        const auto taken = static_cast<uint32_t>(units.size()), more = std::min(count - taken, 64u);
        collect(units, taken + more, find_free_run(next, more), false);
    }
    if (direct && free_written_ >= count) collect(units, count, from, true);
    collect(units, count, from, false);
    LFS_ASSERT(units.size() == count);
    cursor = units.back() + 1;
    return units;
}

Result<bool> Home::can_spare(uint32_t count) {
    if (4 * (limbo_.size() + count) > free_units() + options_.room() / kUnitBytes) return false;
    if (free_units() < count) LFS_TRY(grow(count));
    return free_units() >= count;
}

void Home::give_back(uint32_t unit) { set_used(unit, false); }

void Home::free_to_limbo(uint32_t unit, ChunkId chunk, const WriteName& by) {
    LFS_ASSERT(used(unit));
    if (drop_other_owner(unit)) {
        SharedPage& page = shared_.at(unit / kUnitsPerAllocPage);
        page.left[unit % kUnitsPerAllocPage] = true;
        ++page.count;
        return left_.push_back({unit, chunk, by});
    }
    limbo_.push_back({unit, chunk, by});
    in_limbo_[unit / 64] |= uint64_t{1} << (unit % 64);
    dirty_pages_.insert(unit / kUnitsPerAllocPage);
}

void Home::release_limbo(const std::function<bool(const Freed&)>& keep) {
    const auto page_of = [this](const Freed& freed) -> SharedPage& {
        return shared_.at(freed.unit / kUnitsPerAllocPage);
    };
    std::erase_if(left_, [&](const Freed& freed) {
        if (keep(freed)) return false;
        page_of(freed).left[freed.unit % kUnitsPerAllocPage] = false;
        --page_of(freed).count;
        return true;
    });
    for (const Freed& freed : left_) page_of(freed).left[freed.unit % kUnitsPerAllocPage] = true;
    std::erase_if(shared_, [](const auto& page) { return page.second.count == 0; });
    std::erase_if(limbo_, [&](const Freed& freed) {
        if (keep(freed) || is_shared(freed.unit)) return false;
        in_limbo_[freed.unit / 64] &= ~(uint64_t{1} << (freed.unit % 64));
        set_used(freed.unit, false);
        return true;
    });
    limbo_kept_ = limbo_.size();
}

void Home::mark_deleted(uint32_t unit) {
    const uint8_t others = other_owners(unit);
    if (others == 0) return mark_unshared_deleted(1);
    std::vector<uint8_t>& deleted = shared_.at(unit / kUnitsPerAllocPage).deleted;
    deleted.resize(kUnitsPerAllocPage);
    if (deleted[unit % kUnitsPerAllocPage]++ == others) ++garbage_units_;
}

void Home::unmark_deleted(uint32_t unit) {
    if (const uint8_t others = other_owners(unit); others != 0) {
        std::vector<uint8_t>& deleted = shared_.at(unit / kUnitsPerAllocPage).deleted;
        if (deleted.empty() || --deleted[unit % kUnitsPerAllocPage] != others) return;
    }
    if (garbage_units_ > 0) --garbage_units_;
}

void Home::forget_deleted() {
    if (std::exchange(garbage_units_, 0) == 0) return;
    for (auto& [number, page] : shared_) page.deleted.clear();
}

uint8_t Home::other_owners(uint32_t unit) const {
    const auto page = shared_.find(unit / kUnitsPerAllocPage);
    return page == shared_.end() ? 0 : page->second.others[unit % kUnitsPerAllocPage];
}

uint32_t Home::live_owners(uint32_t unit) const {
    const uint32_t others = other_owners(unit);
    if (others == 0) return 1;
    const std::vector<uint8_t>& deleted = shared_.at(unit / kUnitsPerAllocPage).deleted;
    return 1 + others -
           (deleted.empty() ? 0 : std::min<uint32_t>(others, deleted[unit % kUnitsPerAllocPage]));
}

bool Home::is_shared(uint32_t unit) const {
    const auto page = shared_.find(unit / kUnitsPerAllocPage);
    if (page == shared_.end() || planted_bug("store.shared_is_written")) return false;
    const uint32_t at = unit % kUnitsPerAllocPage;
    return page->second.others[at] != 0 || page->second.left[at];
}

void Home::share(uint32_t unit) {
    LFS_ASSERT(used(unit) && can_share(unit));
    SharedPage& page = shared_[unit / kUnitsPerAllocPage];
    ++page.others[unit % kUnitsPerAllocPage];
    ++page.count;
    dirty_pages_.insert(unit / kUnitsPerAllocPage);
}

bool Home::drop_other_owner(uint32_t unit) {
    if (other_owners(unit) == 0) return false;
    SharedPage& page = shared_.at(unit / kUnitsPerAllocPage);
    const uint32_t at = unit % kUnitsPerAllocPage;
    if (!page.deleted.empty()) {
        if (page.deleted[at] == page.others[at]) ++garbage_units_;
        if (page.others[at] == 1) page.deleted[at] = 0;
    }
    --page.others[at];
    --page.count;
    dirty_pages_.insert(unit / kUnitsPerAllocPage);
    return true;
}

Status Home::add_owner(uint32_t unit) {
    if (!exists(unit)) LFS_TRY(bring_back(unit));
    dirty_files_.insert(unit / units_per_file_);
    bit(used_, unit) ? share(unit) : set_used(unit, true);
    return ok_status();
}

void Home::drop_owner(uint32_t unit) {
    if (!drop_other_owner(unit) && used(unit)) set_used(unit, false);
}

uint64_t Home::contiguous(uint64_t home_block) const {
    const uint64_t per_file = uint64_t{units_per_file_} * kUnitBlocks;
    return per_file - home_block % per_file;
}

Status Home::write(uint64_t home_block, const Buffer& data) {
    const uint64_t bytes = data.size();
    const auto first_unit = static_cast<uint32_t>(home_block / kUnitBlocks);
    const auto last_unit = static_cast<uint32_t>((home_block + bytes / kBlock - 1) / kUnitBlocks);
    LFS_ASSERT(exists(first_unit) && exists(last_unit) && bytes / kBlock <= contiguous(home_block));
    FileState& state = files_[first_unit / units_per_file_];
    const uint64_t offset = home_block % (uint64_t{units_per_file_} * kUnitBlocks) * kBlock;
    LFS_TRY(state.file->write_buffers(offset, {data}));
    dirty_files_.insert(first_unit / units_per_file_);
    for (uint32_t unit = first_unit; unit <= last_unit; ++unit) {
        if (written(unit)) continue;
        const uint64_t start = uint64_t{unit} * kUnitBlocks;
        if (start >= home_block && start + kUnitBlocks <= home_block + bytes / kBlock) {
            state.became_written.push_back(unit);
        }
    }
    return ok_status();
}

Status Home::read(uint64_t home_block, MutableView into) {
    const auto unit = static_cast<uint32_t>(home_block / kUnitBlocks);
    if (!exists(unit)) return Status(Errc::corrupt, "home block behind the end of home space");
    FileState& state = files_[unit / units_per_file_];
    const uint64_t offset = home_block % (uint64_t{units_per_file_} * kUnitBlocks) * kBlock;
    LFS_ASSIGN(size_t got, state.file->read_at(offset, into));
    // A file cut short by somebody reads as zeros: the checksums will tell.
    if (got < into.size()) std::memset(into.data() + got, 0, into.size() - got);
    return ok_status();
}

FileRange Home::range(uint64_t home_block) const {
    if (!exists(static_cast<uint32_t>(home_block / kUnitBlocks))) return {};
    const uint64_t per_file = uint64_t{units_per_file_} * kUnitBlocks;
    return {files_[home_block / per_file].file.get(), home_block % per_file * kBlock, kBlock};
}

Status Home::sync_file(size_t index) {
    FileState& state = files_[index];
    LFS_TRY(state.file->sync());
    ++syncs_;
    dirty_files_.erase(index);
    state.has_direct = false;
    for (uint32_t unit : std::exchange(state.became_written, {})) set_written(unit);
    return ok_status();
}

void Home::note_direct(uint64_t home_block) {
    files_[home_block / kUnitBlocks / units_per_file_].has_direct = true;
}

Status Home::sync_direct() {
    for (auto next = dirty_files_.begin(); next != dirty_files_.end();) {
        const size_t index = *next++;
        if (files_[index].has_direct) LFS_TRY(sync_file(index));
    }
    return ok_status();
}

Status Home::sync_all() {
    while (!dirty_files_.empty()) LFS_TRY(sync_file(*dirty_files_.begin()));
    return ok_status();
}

uint64_t Home::bytes_to_fill() const {
    const bool done = fill_credit_ == 0 || free_written_ * kUnitBytes >= options_.fill_ahead;
    return done ? 0 : options_.fill_ahead;
}

Result<bool> Home::fill_step() {
    if (bytes_to_fill() == 0 || free_units() <= free_written_) return false;
    LFS_ASSIGN(uint32_t filled, fill_piece());
    if (filled == 0) return false;
    fill_credit_ -= std::min(fill_credit_, uint64_t{filled} * kUnitBytes);
    LFS_TRY(sync_all());
    return true;
}

// Writes zeros into the next free units that were never written, at most kFillPiece; not yet
// synced. Returns how many, 0 if there are none.
Result<uint32_t> Home::fill_piece() {
    const auto words = static_cast<uint32_t>(used_.size());
    uint32_t unit = kNoUnit;
    for (uint32_t seen = 0; seen < words && unit == kNoUnit; ++seen) {
        const uint32_t word = (fill_cursor_ / 64 + seen) % words;
        uint64_t wanted = ~used_[word] & ~written_[word];
        if (seen == 0) wanted &= ~uint64_t{0} << (fill_cursor_ % 64);
        if (wanted == 0 || holes_[word]) continue;
        const uint32_t found = word * 64 + static_cast<uint32_t>(std::countr_zero(wanted));
        if (exists(found)) unit = found;
    }
    if (unit == kNoUnit) {
        fill_cursor_ = 0;
        return uint32_t{0};
    }
    uint32_t count = 0;
    while (count < kFillPiece / kUnitBytes && exists(unit + count) &&
           (unit + count) / units_per_file_ == unit / units_per_file_ &&
           !bit(used_, unit + count) && !written(unit + count)) {
        ++count;
    }
    if (zeros_.empty()) {
        zeros_ = Buffer::allocate(kFillPiece);
        std::memset(zeros_.mutable_data(), 0, kFillPiece);
    }
    LFS_TRY(write(uint64_t{unit} * kUnitBlocks, zeros_.slice(0, uint64_t{count} * kUnitBytes)));
    fill_cursor_ = unit + count;
    return count;
}

uint32_t Home::alloc_pages() const {
    const uint64_t units = files_.size() * uint64_t{units_per_file_};
    return static_cast<uint32_t>((units + kUnitsPerAllocPage - 1) / kUnitsPerAllocPage);
}

uint64_t Home::bytes_of_pages(bool only_dirty) const {
    const auto counts = [&](const auto& page) {
        return !only_dirty || dirty_pages_.contains(page.first);
    };
    const uint64_t pages = only_dirty ? dirty_pages_.size() : alloc_pages();
    return pages * (kUnitsPerAllocPage / 4 + kIndexHeaderBytes) +
           static_cast<uint64_t>(std::ranges::count_if(shared_, counts)) * kUnitsPerAllocPage;
}

bool Home::take_page_dirty(uint32_t page) { return dirty_pages_.erase(page) != 0; }

Bytes Home::encode_page(uint32_t page) const {
    constexpr size_t kWords = kUnitsPerAllocPage / 64;
    std::vector<uint64_t> words(2 * kWords, 0);
    for (size_t i = 0; i < kWords && page * kWords + i < used_.size(); ++i) {
        words[i] = used_[page * kWords + i] & ~in_limbo_[page * kWords + i];
        words[kWords + i] = written_[page * kWords + i];
    }
    const auto* data = reinterpret_cast<const uint8_t*>(words.data());
    const auto shared = shared_.find(page);
    Bytes bytes = shared == shared_.end() ? Bytes() : shared->second.others;
    bytes.insert(bytes.begin(), data, data + words.size() * 8);
    return bytes;
}

// False: some of these 64 units are missing, so each needs its own decision.
bool Home::restore_word(size_t word, uint64_t used, uint64_t written) {
    const auto last = static_cast<uint32_t>(word * 64 + 63);
    if (!exists(last) || last % units_per_file_ >= files_[last / units_per_file_].lost_from)
        return false;
    const auto ones = [](uint64_t bits) { return static_cast<uint64_t>(std::popcount(bits)); };
    written |= written_[word];
    used_units_ += ones(used) - ones(used_[word]);
    free_written_ += ones(written & ~used) - ones(written_[word] & ~used_[word]);
    occupied_words_ += uint64_t{used != 0} - uint64_t{used_[word] != 0};
    used_[word] = used;
    written_[word] = written;
    return true;
}

Status Home::decode_page(uint32_t page, View bytes) {
    constexpr size_t kWords = kUnitsPerAllocPage / 64;
    const View others = bytes.subspan(std::min(bytes.size(), 2 * kWords * 8));
    if (bytes.size() < 2 * kWords * 8 || (!others.empty() && others.size() != kUnitsPerAllocPage))
        return Status(Errc::corrupt, "allocation page: size");
    shared_.erase(page);
    if (!others.empty()) {
        shared_[page].others.assign(others.begin(), others.end());
        shared_[page].count = std::accumulate(others.begin(), others.end(), 0u);
    }
    for (uint32_t at = 0; at < kUnitsPerAllocPage; ++at) {
        const uint32_t unit = page * kUnitsPerAllocPage + at;
        const auto used_word = get_le<uint64_t>(bytes.data() + at / 64 * 8);
        const auto written_word = get_le<uint64_t>(bytes.data() + (kWords + at / 64) * 8);
        if (at % 64 == 0 && restore_word(unit / 64, used_word, written_word)) {
            at += 63;
            continue;
        }
        const bool is_used = (used_word >> (at % 64) & 1) != 0;
        const bool is_written = (written_word >> (at % 64) & 1) != 0;
        if (!exists(unit) && is_used) LFS_TRY(bring_back(unit));
        if (!exists(unit)) continue;
        const bool lost = unit % units_per_file_ >= files_[unit / units_per_file_].lost_from;
        if (is_written && !lost) set_written(unit);
        if (is_used != bit(used_, unit)) set_used(unit, is_used);
    }
    take_page_dirty(page);
    return ok_status();
}

}  // namespace lumeofs::store
