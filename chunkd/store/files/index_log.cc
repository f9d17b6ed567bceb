// SPDX-License-Identifier: Apache-2.0
#include "chunkd/store/files/index_log.h"

#include <fmt/format.h>

#include <algorithm>

#include "chunkd/store/files/byte_codec.h"
#include "chunkd/store/files/file_window.h"
#include "common/base/assert.h"
#include "common/base/checksum.h"

namespace lumeofs::store {
namespace {

constexpr uint64_t kFileBytes = 16u << 20;
constexpr uint64_t kSlackBytes = 8u << 20;  // below this nothing is cleaned
constexpr uint64_t kSmallFileBytes = 1u << 20;
constexpr uint64_t kGrowBytes = 256u << 10;
// A large group is synced in pieces, or one long sync would look like a hung disk.
constexpr uint64_t kSyncedPiece = 4u << 20;

uint64_t record_sum(View header32, View body, uint64_t uuid) {
    const uint64_t body_sum = checksum_seeded(body, uuid);
    uint8_t material[40];
    std::memcpy(material, header32.data(), 32);
    put_le<uint64_t>(material + 32, body_sum);
    return checksum_seeded({material, sizeof material}, uuid);
}

// Covers the record at `at`, if there is one.
Result<View> record_bytes(FileWindow& bytes, uint64_t at) {
    LFS_ASSIGN(const View head, bytes.from(at, kIndexHeaderBytes));
    if (head.size() < kIndexHeaderBytes || get_le<uint32_t>(head.data()) != kIndexMagic)
        return head;
    const uint64_t body = get_le<uint32_t>(head.data() + 4);
    return bytes.from(at, kIndexHeaderBytes + std::min<uint64_t>(body, kMaxIndexBody));
}

}  // namespace

IndexLog::IndexLog(FileSystem& fs, std::string dir, uint64_t uuid_high, uint64_t uuid_low)
    : fs_(fs), dir_(std::move(dir)), uuid_high_(uuid_high), uuid_low_(uuid_low) {}

std::string IndexLog::path(uint32_t number) const { return fmt::format("{}/{:08}", dir_, number); }

Result<IndexLog::FileState*> IndexLog::state_of(uint32_t number) {
    FileState& state = files_[number];
    if (!state.file) {
        LFS_ASSIGN(state.file, fs_.open(path(number), {}));
        LFS_ASSIGN(state.size, state.file->size());
        state.allocated = state.size;
    }
    return &state;
}

// False: no whole record there.
Result<bool> IndexLog::parse(View bytes, uint64_t offset, uint32_t number, Record* record) {
    if (bytes.size() < kIndexHeaderBytes || get_le<uint32_t>(bytes.data()) != kIndexMagic) {
        return false;
    }
    const auto body = get_le<uint32_t>(bytes.data() + 4);
    if (body > kMaxIndexBody || body > bytes.size() - kIndexHeaderBytes) return false;
    const View body_view = bytes.subspan(kIndexHeaderBytes, body);
    if (record_sum(bytes.first(32), body_view, uuid_low_) != get_le<uint64_t>(bytes.data() + 32)) {
        return false;
    }
    const auto kind = get_le<uint16_t>(bytes.data() + 8);
    if (kind < 1 || kind > static_cast<uint16_t>(IndexKind::commit)) {
        return Status(Errc::corrupt,
                      fmt::format("{}: index record of unknown kind {}", dir_, kind));
    }
    record->kind = static_cast<IndexKind>(kind);
    record->key = get_le<uint64_t>(bytes.data() + 16);
    record->body = body_view;
    record->place = {number, kIndexHeaderBytes + body, offset};
    record->checkpoint = get_le<uint64_t>(bytes.data() + 24);
    return true;
}

Status IndexLog::decode_commit(View body, IndexCommit* commit) {
    ByteReader in(body);
    commit->replay_from.number = in.get<uint64_t>();
    commit->replay_from.link = in.get<uint64_t>();
    commit->replay_from.place.slot = in.get<uint32_t>();
    commit->replay_from.place.offset = in.get<uint32_t>();
    commit->synced_upto = in.get<uint64_t>();
    commit->next_trash = in.get<uint64_t>();
    commit->losses = in.get<uint32_t>();
    const auto count = in.get<uint32_t>();
    if (!in.fits(count, 16)) return Status(Errc::corrupt, dir_ + ": index commit is malformed");
    for (auto& [number, state] : files_) state.live = 0;
    for (uint32_t i = 0; i < count; ++i) {
        const auto number = static_cast<uint32_t>(in.get<uint64_t>());
        const auto live = in.get<uint64_t>();
        if (auto it = files_.find(number); it != files_.end()) it->second.live = live;
    }
    return ok_status();
}

// The next whole record from *at on, wherever it begins; *at is then behind it.
Result<bool> IndexLog::find_record(FileWindow& bytes,
                                   uint64_t* at,
                                   uint32_t number,
                                   Record* record) {
    while (true) {
        LFS_ASSIGN(const View rest, record_bytes(bytes, *at));
        if (rest.size() < kIndexHeaderBytes) return false;
        if (auto whole = parse(rest, *at, number, record); whole.is_ok() && *whole) break;
        const auto next = std::find(rest.begin() + 1, rest.end(), uint8_t{kIndexMagic & 0xff});
        *at += static_cast<uint64_t>(next - rest.begin());
    }
    *at += record->place.bytes;
    return true;
}

// Reads the group a second time: the first one of a large disk has hundreds of megabytes.
Status IndexLog::visit_group(FileWindow& bytes,
                             const std::vector<IndexPlace>& group,
                             const Visit& visit) {
    for (const IndexPlace& place : group) {
        Record record;
        LFS_ASSIGN(const View rest, bytes.from(place.offset, place.bytes));
        LFS_ASSIGN(const bool whole, parse(rest, place.offset, place.file, &record));
        if (!whole) return Status(Errc::io, path(place.file) + " changed between two reads");
        LFS_TRY(visit(record));
    }
    return ok_status();
}

// Goes on behind what cannot be read.
Status IndexLog::salvage(FileWindow& bytes,
                         uint64_t at,
                         uint32_t number,
                         const Visit& visit,
                         IndexCommit* commit,
                         bool* complete) {
    std::vector<IndexPlace> group;
    Record record;
    while (true) {
        LFS_ASSIGN(const bool found, find_record(bytes, &at, number, &record));
        if (!found) break;
        if (record.kind != IndexKind::commit) {
            group.push_back(record.place);
            continue;
        }
        const Bytes commit_body(record.body.begin(), record.body.end());
        LFS_TRY(visit_group(bytes, group, visit));
        LFS_TRY(decode_commit(commit_body, commit));
        group.clear();
        *complete = true;
        checkpoint_ = record.checkpoint;
    }
    return ok_status();
}

// Visits the complete groups of one file. *complete: it holds at least one.
Status IndexLog::scan(
    uint32_t number, const Visit& visit, IndexCommit* commit, bool* complete, bool* damaged) {
    LFS_ASSIGN(FileState * state, state_of(number));
    *complete = false;
    FileWindow bytes(*state->file, state->size);
    uint64_t at = 0;
    uint64_t valid_end = 0;
    uint64_t last_checkpoint = 0;
    std::vector<IndexPlace> group;
    while (at < state->size) {
        Record record;
        LFS_ASSIGN(const View rest, record_bytes(bytes, at));
        LFS_ASSIGN(bool whole, parse(rest, at, number, &record));
        if (!whole || (at == 0 && record.kind != IndexKind::head)) break;
        if (*complete && record.checkpoint != last_checkpoint + 1)
            break;  // left over from a torn group
        if (!group.empty() && !*complete && record.checkpoint != last_checkpoint) break;
        if (!*complete) last_checkpoint = record.checkpoint;
        at += record.place.bytes;
        if (record.kind != IndexKind::commit) {
            group.push_back(record.place);
            continue;
        }
        const Bytes commit_body(record.body.begin(), record.body.end());
        LFS_TRY(visit_group(bytes, group, visit));
        LFS_TRY(decode_commit(commit_body, commit));
        group.clear();
        *complete = true;
        last_checkpoint = record.checkpoint;
        valid_end = at;
    }
    if (*complete) checkpoint_ = last_checkpoint;
    // If something of the group behind the next one follows, what stopped us was not a torn end,
    // since a group is synced before the next one is written.
    uint64_t next = *complete ? last_checkpoint + 1 : 0;
    Record record;
    for (uint64_t from = valid_end;;) {
        LFS_ASSIGN(const bool found, find_record(bytes, &from, number, &record));
        if (!found) break;
        if (next == 0) next = record.checkpoint;
        if (record.checkpoint <= next) continue;
        *damaged = damaged_ = true;
        return salvage(bytes, valid_end, number, visit, commit, complete);
    }
    if (!*complete) return ok_status();
    if (valid_end < state->size) {
        // A torn group: cut it off, so that its remains are never taken for a later one.
        LFS_TRY(state->file->truncate(valid_end));
        LFS_TRY(state->file->sync());
        state->size = state->allocated = valid_end;
    }
    return ok_status();
}

Status IndexLog::open(const Visit& visit, IndexCommit* commit, bool* damaged) {
    LFS_ASSIGN(auto names, fs_.list(dir_));
    std::vector<uint32_t> numbers;
    for (const std::string& name : names) {
        if (name.size() == 8 && name.find_first_not_of("0123456789") == std::string::npos) {
            numbers.push_back(static_cast<uint32_t>(std::stoul(name)));
        }
    }
    if (numbers.empty()) return Status(Errc::not_found, dir_ + ": no index");
    for (uint32_t number : numbers) LFS_TRY(state_of(number));
    for (size_t i = numbers.size(); i-- > 0;) {
        bool complete = false;
        LFS_TRY(scan(numbers[i], visit, commit, &complete, damaged));
        if (complete) {
            current_ = numbers[i];
            return ok_status();
        }
        // Its first group was never finished. Only the newest file can be in that state.
        if (i + 1 != numbers.size()) {
            return Status(Errc::corrupt, path(numbers[i]) + ": index is damaged");
        }
        LFS_TRY(fs_.rename(path(numbers[i]), path(numbers[i]) + ".torn"));
        LFS_TRY(fs_.sync_dir(dir_));
        files_.erase(numbers[i]);
    }
    return Status(Errc::not_found, dir_ + ": no complete index");
}

bool IndexLog::wants_new_file(uint64_t whole) const {
    if (files_.empty() || damaged_) return true;
    const uint64_t most =
        small_ ? std::max(kSmallFileBytes, 2 * whole) : std::max(kFileBytes, 4 * whole);
    return files_.at(current_).size > most;
}

uint64_t IndexLog::missing(bool new_file, uint64_t bytes) const {
    if (new_file) return (bytes + kGrowBytes - 1) / kGrowBytes * kGrowBytes;
    const FileState& current = files_.at(current_);
    const uint64_t end = current.size + bytes;
    if (end <= current.allocated) return 0;
    return (end - current.allocated + kGrowBytes - 1) / kGrowBytes * kGrowBytes;
}

Allocation IndexLog::plan(bool new_file, uint64_t bytes) const {
    const uint64_t more = missing(new_file, bytes);
    if (!new_file) return {path(current_), {}, files_.at(current_).allocated, more};
    return {path(files_.rbegin()->first + 1), {.create = true, .truncate = true}, 0, more};
}

Status IndexLog::begin(bool new_file, uint64_t bytes) {
    const uint64_t more = missing(new_file, bytes);
    if (new_file) {
        const uint32_t number = files_.empty() ? 1 : files_.rbegin()->first + 1;
        FileState state;
        LFS_ASSIGN(state.file, fs_.open(path(number), {.create = true, .truncate = true}));
        LFS_TRY(fs_.sync_dir(dir_));
        LFS_TRY(state.file->allocate(0, more));
        state.allocated = more;
        files_[number] = std::move(state);
        current_ = number;
        damaged_ = false;
    }
    FileState& current = files_[current_];
    if (!new_file && more > 0) {
        LFS_TRY(current.file->allocate(current.allocated, more));
        current.allocated += more;
    }
    group_.clear();
    group_start_ = current.size;
    if (new_file) {
        ByteWriter body;
        body.put<uint32_t>(kDiskRevision);
        body.put<uint32_t>(0);
        body.put<uint64_t>(uuid_high_);
        body.put<uint64_t>(uuid_low_);
        append(IndexKind::head, 0, body.out());
    }
    return ok_status();
}

IndexPlace IndexLog::append(IndexKind kind, uint64_t key, View body) {
    LFS_ASSERT(body.size() <= kMaxIndexBody);
    uint8_t header[kIndexHeaderBytes] = {};
    put_le<uint32_t>(header, kIndexMagic);
    put_le<uint32_t>(header + 4, static_cast<uint32_t>(body.size()));
    put_le<uint16_t>(header + 8, static_cast<uint16_t>(kind));
    put_le<uint64_t>(header + 16, key);
    put_le<uint64_t>(header + 24, checkpoint_ + 1);
    put_le<uint64_t>(header + 32, record_sum({header, 32}, body, uuid_low_));
    const IndexPlace place{current_,
                           static_cast<uint32_t>(kIndexHeaderBytes + body.size()),
                           group_start_ + group_.size()};
    group_.insert(group_.end(), header, header + sizeof header);
    group_.insert(group_.end(), body.begin(), body.end());
    if (kind == IndexKind::meta || kind == IndexKind::page) files_[current_].live += place.bytes;
    return place;
}

void IndexLog::drop(const IndexPlace& place) {
    if (place.bytes == 0) return;
    auto it = files_.find(place.file);
    if (it == files_.end()) return;
    it->second.live -= std::min<uint64_t>(it->second.live, place.bytes);
}

Status IndexLog::commit(const IndexCommit& commit) {
    ByteWriter body;
    body.put<uint64_t>(commit.replay_from.number);
    body.put<uint64_t>(commit.replay_from.link);
    body.put<uint32_t>(commit.replay_from.place.slot);
    body.put<uint32_t>(commit.replay_from.place.offset);
    body.put<uint64_t>(commit.synced_upto);
    body.put<uint64_t>(commit.next_trash);
    body.put<uint32_t>(commit.losses);
    body.put<uint32_t>(static_cast<uint32_t>(files_.size()));
    for (const auto& [number, state] : files_) {
        body.put<uint64_t>(number);
        body.put<uint64_t>(state.live);
    }
    append(IndexKind::commit, 0, body.out());
    FileState& state = files_[current_];
    for (uint64_t at = 0; at < group_.size(); at += kSyncedPiece) {
        const View piece = View(group_).subspan(at, std::min(kSyncedPiece, group_.size() - at));
        LFS_TRY(state.file->write_at(group_start_ + at, piece));
        LFS_TRY(state.file->sync());
    }
    state.size = group_start_ + group_.size();
    group_ = Bytes();
    ++checkpoint_;
    return remove_empty_files();
}

Status IndexLog::remove_empty_files() {
    bool removed = false;
    for (auto it = files_.begin(); it != files_.end();) {
        if (it->first == current_ || it->second.live > 0) {
            ++it;
            continue;
        }
        LFS_TRY(fs_.remove(path(it->first)));
        removed = true;
        it = files_.erase(it);
    }
    return removed ? fs_.sync_dir(dir_) : ok_status();
}

void IndexLog::add_range(const IndexPlace& place, std::vector<FileRange>& ranges) const {
    const auto state = files_.find(place.file);
    if (state != files_.end() && place.bytes != 0)
        ranges.push_back({state->second.file.get(), place.offset, place.bytes});
}

FileRange IndexLog::whole_file(uint32_t file) const {
    const FileState& state = files_.at(file);
    return {state.file.get(), 0, state.size};
}

Result<Bytes> IndexLog::read(const IndexPlace& place, IndexKind kind, uint64_t key) {
    if (files_.count(place.file) == 0) {
        return Status(Errc::corrupt, fmt::format("{}: index file {} is missing", dir_, place.file));
    }
    LFS_ASSIGN(FileState * state, state_of(place.file));
    Bytes bytes(place.bytes);
    LFS_ASSIGN(size_t got, state->file->read_at(place.offset, bytes));
    Record record;
    bool whole = false;
    if (got == bytes.size()) {
        LFS_ASSIGN(whole, parse(bytes, place.offset, place.file, &record));
    }
    if (!whole || record.kind != kind || record.key != key || record.place.bytes != place.bytes) {
        return Status(Errc::corrupt,
                      fmt::format("{}: index record at {} of file {} does not verify",
                                  dir_,
                                  place.offset,
                                  place.file));
    }
    return Bytes(record.body.begin(), record.body.end());
}

bool IndexLog::victim(uint32_t* file) const {
    uint64_t bytes = 0;
    uint64_t live = 0;
    double least = 1.0;
    for (const auto& [number, state] : files_) {
        if (number == current_ || state.size == 0) continue;
        bytes += state.size;
        live += state.live;
        const double share = static_cast<double>(state.live) / static_cast<double>(state.size);
        if (share >= least) continue;
        least = share;
        *file = number;
    }
    return bytes > (small_ ? live + live / 8 : 2 * live + kSlackBytes);
}

Status IndexLog::visit_file(uint32_t file, const Visit& visit) {
    LFS_ASSIGN(FileState * state, state_of(file));
    FileWindow bytes(*state->file, state->size);
    uint64_t at = 0;
    while (at < state->size) {
        Record record;
        LFS_ASSIGN(const View rest, record_bytes(bytes, at));
        LFS_ASSIGN(bool whole, parse(rest, at, file, &record));
        if (!whole) break;
        at += record.place.bytes;
        if (record.kind == IndexKind::meta || record.kind == IndexKind::page) {
            LFS_TRY(visit(record));
        }
    }
    return ok_status();
}

}  // namespace lumeofs::store
