// SPDX-License-Identifier: Apache-2.0
// FileTree: one side of a copy, either this host's files or the cluster's.
// A symbolic link at the end of a path is followed only where stated, or before a trailing slash.
// Blocking; single-thread: main.
#pragma once

#include <map>

#include "client/remote/remote_fs.h"

namespace lumeofs::cli {

inline constexpr size_t kTransferPiece = size_t{1} << 20;

struct TreeEntry {
    std::string path;
    client::Attr attr;
    uint64_t file_system = 0;

    bool is_sparse() const { return attr.allocated < attr.size; }
};

using XattrValues = std::map<std::string, std::string>;
using DataSink = std::function<Status(uint64_t offset, const Buffer& data)>;
// Passes a file's data in ascending order, possibly without its holes, and returns its size.
using DataSource = std::function<Result<uint64_t>(const DataSink&)>;

class FileTree {
public:
    virtual ~FileTree() = default;

    virtual Result<TreeEntry> find(const std::string& path, bool follow) = 0;
    virtual Result<std::vector<std::string>> list(const TreeEntry& directory) = 0;
    virtual Result<std::string> read_link(const TreeEntry& link) = 0;
    virtual Result<XattrValues> xattrs(const TreeEntry& entry) = 0;
    // For a source whose target may be overwritten in place.
    virtual Status check_readable(const TreeEntry& /*file*/) { return ok_status(); }
    virtual Result<uint64_t> read(const TreeEntry& file, const DataSink& sink) = 0;

    // Writes a file, following links. `path` changes only once `source` has succeeded. An existing
    // file keeps its owner and its other names. Of `like`, the mode and size are used.
    virtual Status store(const std::string& path,
                         const client::Attr& like,
                         const DataSource& source) = 0;
    // Creates a directory, a special file or a symbolic link to `target`.
    virtual Status make(const std::string& path,
                        const client::Attr& like,
                        const std::string& target) = 0;
    virtual Status link(const TreeEntry& file, const std::string& path) = 0;
    virtual Status rename(const std::string& from, const std::string& to) = 0;
    virtual Status remove(const std::string& path) = 0;
    // Owner, group, mode, and both times or neither.
    virtual Status change(const TreeEntry& entry, const client::SetAttrs& changes) = 0;
    virtual Status set_xattr(const TreeEntry& entry,
                             const std::string& name,
                             const std::string& value) = 0;
    virtual Status remove_acls(const TreeEntry& entry) = 0;
};

std::unique_ptr<FileTree> local_tree();
std::unique_ptr<FileTree> cluster_tree(client::RemoteFs& fs);

std::string below(const std::string& directory, const std::string& name);
// An unused hidden name in the directory of `path`.
std::string temporary_beside(const std::string& path);

}  // namespace lumeofs::cli
