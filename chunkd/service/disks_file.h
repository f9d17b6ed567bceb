// SPDX-License-Identifier: Apache-2.0
// DisksFile: what `lumeofs disk` has changed about the disks of one chunkd, relative to data_dir.
//
// It lies beside the configuration file, because any disk may be the one that goes. Text: a line
// "node N", then lines "added DIR", "removed DIR", "draining DIR", "removing DIR" and "balancing".
// People edit it too, so white space, capitals, quotes and comments with # are accepted. The file
// is replaced as a whole, and does not exist before the first change.
//
// Lines that begin with "#: " are comments to older releases: "#: revision N" counts the changes,
// and "#: removed UUID" keeps a removed disk out of use if it reappears at its successor's path.
// "#: class NAME DIR" overrides the detected storage class.
// Each disk has a copy, DIR/chunkd.disks-copy, which ends with "#: copy-in DIR". Copies are written
// after the file and at each start, so they can only lag. Plain value; thread-compatible.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "common/base/ids.h"
#include "common/base/storage_class.h"
#include "common/env/file_system.h"

namespace lumeofs::chunkd {

// Without repeated slashes, "." and a slash at the end. inval: not absolute, or ".." in it.
Result<std::string> normal_disk_path(std::string_view path);

struct DisksFile {
    static std::string beside(const std::string& config_file);
    // Without a path or a file there are no changes. config: malformed, or of another node.
    static Result<DisksFile> read(FileSystem& fs, const std::string& path, NodeId node);
    Status write(FileSystem& fs) const;

    // config: an added path seems to end with a comment, and `disk add` cannot have written it.
    Status check_added(const std::vector<std::string>& data_dirs) const;
    // Appends to `remark` if a configured directory is left out.
    void apply(std::vector<std::string>* data_dirs, std::string* remark) const;
    // At a start, after apply(): a lost or outdated file is replaced by the newest copy.
    void recover(FileSystem& fs, std::vector<std::string>* data_dirs);
    static std::string copy_path(const std::string& dir) { return dir + "/chunkd.disks-copy"; }
    std::string copy_text(const std::string& dir) const;
    StorageClass class_of(const std::string& dir) const;  // 0: as detected
    void set_class(const std::string& dir, StorageClass assigned);
    void note_added(const std::string& dir);
    void note_removed(const std::string& dir);

    std::string path;
    NodeId node;
    std::set<std::string> added = {}, removed = {};
    std::set<std::string> draining = {}, removing = {};  // the latter go once they are empty
    bool balancing = false;
    std::set<std::string> removed_uuids = {};
    uint64_t revision = 0;  // 0: written by hand or by an older release, or not at all
    bool was_read = false;
    std::string copy_in = {};
    std::map<std::string, StorageClass> classes = {};  // outlive a removal, for `disk replace`
};

}  // namespace lumeofs::chunkd
