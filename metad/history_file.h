// SPDX-License-Identifier: Apache-2.0
// HistoryFile: the record, outside the data directory, that this metad has been in a cluster.
//
// A mount point without its disk looks like a first start. The record tells the two apart
// [98 founded twice]: a metad that has one never founds a cluster, and keeps its peers from
// founding one (consensus/founding.h). It is written before the first command is answered.
//
// The first line is the name of the Raft group in 32 hex digits. Any other content, or the empty
// file KEY_FILE.used, stands for a group whose name is not known. The lines "generation N" and
// "disk MOUNT_POINT" follow. All three serve to recognise leftovers on the mount point.
// single-thread: the loop.
#pragma once

#include <string>
#include <utility>

#include "common/env/file_system.h"
#include "metad/config.h"
#include "metad/consensus/identity.h"

namespace lumeofs::metad {

class StateMachine;

class HistoryFile {
public:
    // `config` outlives this object.
    HistoryFile(FileSystem& fs, const MetadConfig& config) : fs_(fs), config_(config) {}

    // config: a new configuration for a single metad uses the key of an existing cluster.
    Status load();
    // Requires: the directory has a log or a database; `state` is that of group 0.
    // again: it holds other metadata than recorded, so the right disk may yet be mounted.
    Status check(StateMachine& state) const;
    consensus::Uuid known() const { return known_; }  // 0: this is the first start
    // Cheap when repeated. It may fail: the configuration's directory may be read-only.
    void record(consensus::Uuid group, uint64_t generation);
    // Repeats a failed record(). Returns why it still fails, or "".
    const std::string& retry();

private:
    std::string key_mark() const;  // "": there is no key
    Status mark_key();
    void write();
    bool is_mount_point(const std::string& dir) const;

    FileSystem& fs_;
    const MetadConfig& config_;
    std::string text_;  // as found at the start
    consensus::Uuid known_;
    consensus::Uuid found_;                          // in the data directory
    std::pair<consensus::Uuid, uint64_t> recorded_;  // in this run
    std::string trouble_;
};

}  // namespace lumeofs::metad
