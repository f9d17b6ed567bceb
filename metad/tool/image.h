// SPDX-License-Identifier: Apache-2.0
// Image: the metadata as of one moment, in a folder of its own, made of backups or of the data_dir
// of a stopped metad. The original is only read; every page of the database is checked.
//
// A log is replayed only where it goes on from this very history (Position). Nothing is left out in
// silence: where the logs end before the time that was asked for, or one is damaged, it is refused.
// Blocking; single-thread: main.
#pragma once

#include "common/backup/folder.h"
#include "common/wire/codec.h"
#include "metad/namespace/records/cluster.h"
#include "metad/namespace/state_machine.h"
#include "metad/raft/types.h"

namespace lumeofs::metad::tool {

inline constexpr Nanos kUntilEnd = INT64_MAX;

Nanos wall_time();

// A new folder that goes with this object. `prefix` is the beginning of its path.
class Scratch {
public:
    static Result<std::unique_ptr<Scratch>> make(const std::string& prefix);
    ~Scratch();
    const std::string& dir() const { return dir_; }

private:
    std::string dir_;
};

struct Image {
    std::unique_ptr<Scratch> scratch;  // has state/metad.db
    std::unique_ptr<StateMachine> state;
    std::string origin;
    Term term = {};
    Nanos as_of = 0;  // no command before this time is missing
    uint64_t replayed = 0;
    raft::Member member = {};  // of a data_dir: its metad, and the others
    std::vector<raft::Member> others = {};
    std::vector<raft::Member> lost = {};  // nobody is to miss them

    // A command of the tool itself. Errc::conflict if it is refused.
    Status command(wire::CommandOpUnion op, Nanos now, uint64_t reign);
};

// `path` is a file, or a folder: then its newest full backup that is not behind `until`. The logs
// beside it are replayed up to `until`; without it, all of a folder's, and none for a file.
Result<Image> image_of_backup(FileSystem& fs,
                              const std::string& path,
                              std::optional<Nanos> until,
                              const std::string& scratch);
// With all of its log, also what was not committed. Requires: its lock.
Result<Image> image_of_data_dir(FileSystem& fs, const std::string& dir, const std::string& scratch);

// Keys never go back in time: the newest row of each one that the backups beside `image.origin` or
// this data_dir know, if `image` has an older one. `as_of` says up to when they were known.
// The generations of the cluster key are likewise the highest that any of them records.
struct LaterKeys {
    Credentials rows = {};
    Nanos as_of = 0;
    std::map<record::KeyStage, uint16_t> generations = {};
    std::map<std::pair<NodeId, std::string>, uint16_t> former_metads = {};  // by ID and host

    uint16_t generation(record::KeyStage stage) const;  // 0: unknown
    void raise(record::KeyStage stage, uint16_t number);
    void learn(const Records& records);
};
// `data_dir` may be empty.
LaterKeys later_keys(FileSystem& fs,
                     const Image& image,
                     const std::string& data_dir,
                     const std::string& scratch);

}  // namespace lumeofs::metad::tool
