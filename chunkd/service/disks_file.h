// SPDX-License-Identifier: Apache-2.0
// DisksFile: what `lumeofs disk` has changed about the disks of one chunkd, relative to data_dir.
//
// It lies beside the configuration file, because any disk may be the one that goes. Text: a line
// "node N", then lines "added DIR", "removed DIR", "draining DIR", "removing DIR" and "balancing".
// Empty lines and those that begin with # are ignored. The file is replaced as a whole, and does
// not exist before the first change. Plain value; thread-compatible.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "common/base/ids.h"
#include "common/env/file_system.h"

namespace lumeofs::chunkd {

// Without repeated slashes, "." and a slash at the end. inval: not absolute, or ".." in it.
Result<std::string> normal_disk_path(std::string_view path);

struct DisksFile {
    static std::string beside(const std::string& config_file);
    // Without a path or a file there are no changes. config: malformed, or of another node.
    static Result<DisksFile> read(FileSystem& fs, const std::string& path, NodeId node);
    Status write(FileSystem& fs) const;

    // Appends to `remark` if a configured directory is left out.
    void apply(std::vector<std::string>* data_dirs, std::string* remark) const;
    void note_added(const std::string& dir);
    void note_removed(const std::string& dir);

    std::string path;
    NodeId node;
    std::set<std::string> added = {}, removed = {};
    std::set<std::string> draining = {}, removing = {};  // the latter go once they are empty
    bool balancing = false;
};

}  // namespace lumeofs::chunkd
