// SPDX-License-Identifier: Apache-2.0
// FileTree: one side of a copy, either this host's files or the cluster's.
// A symbolic link at the end of a path is followed only where stated, or before a trailing slash.
// Blocking; thread-safe.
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

// A name in a tree. If its directory is known, the cluster need not resolve the path.
struct TreePath {
    std::string path;
    InodeId directory = {};
};

using XattrValues = std::map<std::string, std::string>;
using DataSink = std::function<Status(uint64_t offset, const Buffer& data)>;
// Passes a file's data in ascending order, possibly without its holes, and returns its size.
using DataSource = std::function<Result<uint64_t>(const DataSink&)>;

struct StoredFile {
    // As far as the caller knows. Only an unknown target may be a link, which is then followed.
    enum class Target : uint8_t { unknown, absent, regular };

    Target target = Target::unknown;
    client::Attr like;  // the mode and size are used
    DataSource source;
    // Called only if the tree can change the attributes of this file before it has a name.
    std::function<void(const TreeEntry&)> before_naming;
    bool is_alone = true;     // no other file is being stored
    std::string origin = {};  // the path of the source in its own tree
};

class FileTree {
public:
    virtual ~FileTree() = default;

    virtual Result<TreeEntry> find(const TreePath& place, bool follow) = 0;
    virtual Result<std::vector<std::string>> list(const TreeEntry& directory) = 0;
    virtual Result<std::string> read_link(const TreeEntry& link) = 0;
    virtual Result<XattrValues> xattrs(const TreeEntry& entry) = 0;
    // For a source whose target may be overwritten in place.
    virtual Status check_readable(const TreeEntry& /*file*/) { return ok_status(); }
    virtual Result<uint64_t> read(const TreeEntry& file, const DataSink& sink) = 0;

    // `place` changes only once the source has succeeded. An existing file keeps its owner and its
    // other names.
    virtual Status store(const TreePath& place, const StoredFile& file) = 0;
    // Creates a directory, a special file or a symbolic link to `target`.
    virtual Result<TreeEntry> make(const TreePath& place,
                                   const client::Attr& like,
                                   const std::string& target) = 0;
    virtual Status link(const TreeEntry& file, const TreePath& place) = 0;
    virtual Status rename(const TreePath& from, const TreePath& to) = 0;
    virtual Status remove(const TreePath& place) = 0;
    // Owner, group, mode, and both times or neither.
    virtual Status change(const TreeEntry& entry, const client::SetAttrs& changes) = 0;
    virtual Status set_xattr(const TreeEntry& entry,
                             const std::string& name,
                             const std::string& value) = 0;
    virtual Status remove_acls(const TreeEntry& entry) = 0;
};

// Creates the file `path` with the contents of `origin`, another file of this host.
using FileCopier =
    std::function<Status(const std::string& origin, const std::string& path, uint32_t mode)>;
// With `copier`, it stores files by that alone, and so must have no older ones.
std::unique_ptr<FileTree> local_tree(FileCopier copier = {});
std::unique_ptr<FileTree> cluster_tree(client::RemoteFs& fs);

std::string below(const std::string& directory, const std::string& name);
inline TreePath place_in(const TreeEntry& directory, const std::string& name) {
    return {below(directory.path, name), directory.attr.ino};
}
// An unused hidden name in the directory of `path`.
std::string temporary_beside(const std::string& path);

}  // namespace lumeofs::cli
