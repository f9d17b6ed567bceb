// SPDX-License-Identifier: Apache-2.0
#include "chunkd/store/index_writer.h"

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
Status IndexWriter::fill_ballast() { return ballast_.fill(kBallastBytes + 3 * bytes_of_whole()); }

// On a full disk with what the ballast holds.
Status IndexWriter::begin(bool new_file, uint64_t bytes) {
    Status begun = index_.begin(new_file, bytes);
    if (begun.code() != Errc::nospc) return begun;
    LFS_ASSIGN(bool given, ballast_.give(index_.missing(new_file, bytes)));
    return given ? index_.begin(new_file, bytes) : begun;
}

Status IndexWriter::write(const WalHead& replay_from, uint64_t synced_upto) {
    index_.keep_small(ballast_.short_of_room());
    if (uint32_t file = 0; index_.victim(&file)) LFS_TRY(chunks_.move_out_of(file));
    const uint64_t whole = bytes_of_whole();
    const bool new_file = index_.wants_new_file(whole);
    const uint64_t changes = chunks_.bytes_of_changes() + home_.bytes_of_pages(true) + kOtherBytes;
    LFS_TRY(begin(new_file, changes + (new_file ? whole : 0)));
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
