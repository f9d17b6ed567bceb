// SPDX-License-Identifier: Apache-2.0
// IndexLog: the files of one disk's index as a log of records; see index_format.h for the layout
// and the crash argument. Knows which record is where and how much of each file is in force, not
// what the bodies mean. single-thread: the chunkd loop.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "chunkd/store/files/index_format.h"
#include "chunkd/store/files/wal_format.h"
#include "common/base/bytes.h"
#include "common/base/result.h"
#include "common/env/queued_files.h"

namespace lumeofs::store {

class FileWindow;

struct IndexCommit {
    WalHead replay_from;
    uint64_t synced_upto = 0;  // log batches that had been synced when this was written
    uint64_t next_trash = 1;
    uint32_t losses = 0;
};

class IndexLog {
public:
    struct Record {
        IndexKind kind = IndexKind::head;
        uint64_t key = 0;
        uint64_t checkpoint = 0;
        View body;
        IndexPlace place;
    };
    using Visit = std::function<Status(const Record&)>;

    IndexLog(FileSystem& fs, std::string dir, uint64_t uuid_high, uint64_t uuid_low);

    // Visits the records in force, in order, up to the last complete group. not_found: there is no
    // index at all, or nothing of it can be read. *damaged: records in the middle were lost, and
    // all that is whole was visited; the next group starts a new file.
    Status open(const Visit& visit, IndexCommit* commit, bool* damaged);

    // --- writing: begin, append ..., commit ---
    // True if the next group must start a new file (the caller then appends the whole directory and
    // all alloc pages, `whole` bytes).
    bool wants_new_file(uint64_t whole) const;
    // While the disk has no room: files are short, and are emptied as soon as that gives anything
    // back.
    void keep_small(bool small) { small_ = small; }
    // Disk space that begin() would take.
    uint64_t missing(bool new_file, uint64_t bytes) const;
    Allocation plan(bool new_file, uint64_t bytes) const;  // the same, with its place
    // Takes disk space for a group of `bytes` first: nospc, and nothing has changed.
    Status begin(bool new_file, uint64_t bytes);
    IndexPlace append(IndexKind kind, uint64_t key, View body);
    void drop(const IndexPlace& place);  // what stands there is no longer in force after this group
    Status commit(const IndexCommit& commit);

    // Reads one record and checks it against kind and key. corrupt.
    Result<Bytes> read(const IndexPlace& place, IndexKind kind, uint64_t key);
    void add_range(const IndexPlace& place, std::vector<FileRange>& ranges) const;
    FileRange whole_file(uint32_t file) const;

    // The file worth being emptied, or false: most of the index is out of force and it is not the
    // current one. visit_file shows its meta and page records.
    bool victim(uint32_t* file) const;
    Status visit_file(uint32_t file, const Visit& visit);

private:
    struct FileState {
        std::unique_ptr<File> file;
        uint64_t size = 0;
        uint64_t allocated = 0;
        uint64_t live = 0;
    };

    std::string path(uint32_t number) const;
    Result<FileState*> state_of(uint32_t number);
    Status scan(
        uint32_t number, const Visit& visit, IndexCommit* commit, bool* complete, bool* damaged);
    Result<bool> find_record(FileWindow& bytes, uint64_t* at, uint32_t number, Record* record);
    Status visit_group(FileWindow& bytes, const std::vector<IndexPlace>& group, const Visit& visit);
    Status salvage(FileWindow& bytes,
                   uint64_t at,
                   uint32_t number,
                   const Visit& visit,
                   IndexCommit* commit,
                   bool* complete);
    Result<bool> parse(View bytes, uint64_t offset, uint32_t number, Record* record);
    Status decode_commit(View body, IndexCommit* commit);
    Status remove_empty_files();

    FileSystem& fs_;
    const std::string dir_;
    const uint64_t uuid_high_;
    const uint64_t uuid_low_;
    std::map<uint32_t, FileState> files_;
    uint32_t current_ = 0;
    uint64_t checkpoint_ = 0;  // of the last complete group
    Bytes group_;
    uint64_t group_start_ = 0;
    bool damaged_ = false;  // the current file
    bool small_ = false;
};

}  // namespace lumeofs::store
