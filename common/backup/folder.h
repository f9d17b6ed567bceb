// SPDX-License-Identifier: Apache-2.0
// A folder of backups: how files come into it, and when they go.
//
// A file is written as NAME.part, synced, read back to its tail, and only then gets its name:
// lumeofs-TIME-master-N-INDEX.lfsbackup, or .lfslog. Metads and clusters may share a folder.
// Only a file with the very name that its head gives is ever deleted: a renamed one stays.
// Blocking; thread-compatible.
#pragma once

#include "common/backup/format.h"
#include "common/env/file_system.h"

namespace lumeofs::backup {

struct Stored {
    std::string path;
    Head head = {};
    uint64_t bytes = 0;
    Status trouble = {};  // the head cannot be read
};

std::string file_name(const Head& head);
Stored look_at(FileSystem& fs, const std::string& path);
// The order of the states, whatever the clocks said.
bool precedes(const Head& a, const Head& b);
// In that order; only the heads are read.
Result<std::vector<Stored>> list_folder(FileSystem& fs, const std::string& dir);
// `take` gets each piece. Nothing of it counts unless the result is good.
Result<Head> read_through(FileSystem& fs,
                          const std::string& path,
                          const std::function<Status(View)>& take = {});

class NewFile {
public:
    NewFile(FileSystem& fs, std::string dir) : fs_(fs), dir_(std::move(dir)) {}
    ~NewFile() { abandon(); }
    NewFile(const NewFile&) = delete;
    NewFile& operator=(const NewFile&) = delete;

    Status append(View bytes);  // the head first, by itself
    Result<Stored> finish();
    void abandon();  // removes a file that was not finished

private:
    FileSystem& fs_;
    std::string dir_;
    Stored stored_;
    std::unique_ptr<File> file_;
};

struct Retention {
    Nanos keep = 30 * kDay;
    uint64_t keep_full = 1;  // so many stay however old they are; at least 1
};

// Of `files`, as listed. A full backup goes when it is older than `keep`, but for the newest
// `keep_full`, and for the one that younger logs begin from. Logs go with the last full backup
// before them. `newest` has just been read back, and stays.
//
// The age of a file is the sum of the intervals between the later ones. An unusually long interval
// may be a step of the clock, so it counts as a usual one, and only once another has passed. Pure.
std::vector<std::string> expired(const std::vector<Stored>& files,
                                 const Head& newest,
                                 const Retention& retention);
// Of the cluster of `newest`; with `own_only` of its metad. Also what crashes have left.
Status prune(FileSystem& fs, const Stored& newest, const Retention& retention, bool own_only);

}  // namespace lumeofs::backup
