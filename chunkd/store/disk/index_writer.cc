// SPDX-License-Identifier: Apache-2.0
#include "chunkd/store/disk/index_writer.h"

namespace lumeofs::store {
namespace {

constexpr uint64_t kBallastBytes = 8 << 20;  // and what new files of the index begin with
constexpr uint64_t kOtherBytes = 64 * 1024;

}  // namespace

// What a new file begins with: who is there, and which space is in use.
uint64_t IndexWriter::bytes_of_whole() const {
    return chunks_.bytes_of_directory() + home_.bytes_of_pages(false);
}

// The last file grows to twice the size that it began with, and what is in force in it goes into
// the next one before it is removed.
// Scattered overwrites also rewrite the block tables, which take 1/450 of the data, before their
// old versions can be removed.
uint64_t IndexWriter::ballast_bytes() const {
    return kBallastBytes + 3 * bytes_of_whole() + home_.used_units() * kUnitBytes / 256;
}

Status IndexWriter::fill_ballast() { return ballast_.fill(ballast_bytes()); }

// On a full disk the preallocation fails, and fill() takes what is left.
void IndexWriter::fill_ballast_later() {
    const uint64_t held = ballast_.held(), wanted = ballast_bytes();
    if (held >= wanted && !ballast_.short_of_room()) return;
    if (std::exchange(filling_ballast_, true)) return;
    files_.preallocate({ballast_.path(), {.create = true}, held, wanted - std::min(held, wanted)},
                       [this, wanted](bool) {
                           filling_ballast_ = false;
                           if (health_.ok())
                               ignore(health_.check(ballast_.fill(wanted)), "the disk is offline");
                       });
}

uint64_t IndexWriter::bytes_of_group(bool new_file) const {
    return chunks_.bytes_of_changes() + home_.bytes_of_pages(true) + kOtherBytes +
           (new_file ? bytes_of_whole() : 0);
}

Result<bool> IndexWriter::prepare(const Task& retry) {
    index_.keep_small(ballast_.short_of_room());
    if (uint32_t file = 0; !has_moved_ && index_.victim(&file)) {
        if (!files_.fetch({index_.whole_file(file)}, IoPriority::user, retry)) return false;
        LFS_ASSIGN(std::vector<FileRange> ranges, chunks_.unloaded_owners(file));
        ranges.push_back(index_.whole_file(file));
        if (!files_.fetch(ranges, IoPriority::user, retry)) return false;
        LFS_TRY(chunks_.move_out_of(file));
    }
    has_moved_ = true;
    const bool new_file = index_.wants_new_file(bytes_of_whole());
    const uint64_t bytes = bytes_of_group(new_file);
    if (index_.missing(new_file, bytes) == 0 || ballast_.short_of_room() ||
        std::exchange(has_reserved_, true))
        return true;
    // With a margin for what changes meanwhile.
    files_.preallocate(index_.plan(new_file, bytes + bytes / 4 + 4 * kOtherBytes),
                       [retry](bool) { retry(); });
    return false;
}

// On a full disk with what the ballast holds.
Status IndexWriter::begin(bool new_file, uint64_t bytes) {
    Status begun = index_.begin(new_file, bytes);
    if (begun.code() != Errc::nospc) return begun;
    LFS_ASSIGN(bool given, ballast_.give(index_.missing(new_file, bytes)));
    return given ? index_.begin(new_file, bytes) : begun;
}

Status IndexWriter::write(const WalHead& replay_from, uint64_t synced_upto) {
    index_.keep_small(ballast_.short_of_room());
    has_reserved_ = false;
    if (uint32_t file = 0; !std::exchange(has_moved_, false) && index_.victim(&file))
        LFS_TRY(chunks_.move_out_of(file));
    const bool new_file = index_.wants_new_file(bytes_of_whole());
    LFS_TRY(begin(new_file, bytes_of_group(new_file)));
    chunks_.append_changes();
    for (uint32_t page = 0; page < home_.alloc_pages(); ++page) {
        if (!home_.take_page_dirty(page) && !new_file) continue;
        index_.append(IndexKind::alloc, page, home_.encode_page(page));
    }
    if (new_file) chunks_.append_directory();
    IndexCommit commit;
    commit.replay_from = replay_from;
    commit.synced_upto = synced_upto;
    commit.losses = chunks_.losses();
    commit.next_trash = chunks_.next_trash();
    return health_.require(index_.commit(commit));
}

}  // namespace lumeofs::store
