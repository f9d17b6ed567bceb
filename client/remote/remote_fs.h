// SPDX-License-Identifier: Apache-2.0
// RemoteFs: the client library for a thread that does one thing at a time: every call waits for
// its answer. Writes are write-behind and reads are read ahead all the same (client/vfs.h).
// Blocking; thread-safe after connect(): the work runs on a loop of its own.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "client/base/types.h"
#include "common/admin/json.h"
#include "common/auth/token.h"
#include "common/base/result.h"

namespace lumeofs::client {

// As for openat(2). Without a directory, a path begins at the root of the export.
struct Path {
    Path(std::string whole) : text(std::move(whole)) {}
    Path(const char* whole) : text(whole) {}
    Path(InodeId directory, std::string rest) : from(directory), text(std::move(rest)) {}
    Path(const Location& at) : Path(at.parent, at.name) {}

    InodeId from;
    std::string text;
};

struct UploadedFile {
    uint32_t mode = 0;
    uint64_t size = 0;  // roughly
    std::function<Status(HandleId)> fill;
    // Called only for a new file, when it has its data but no name yet. Attributes that are set
    // then share the commit of the data.
    std::function<void(const Attr&)> before_naming;
    bool is_new = false;  // saves the lookup; Errc::exist if the name is taken after all
    // Another upload could take the space that the undoing of a rewrite in place needs. So without
    // this flag, a file that cannot be staged fails with Errc::nospc.
    bool is_alone = true;
};

class RemoteFs {
public:
    explicit RemoteFs(const std::optional<auth::Token>& key = {});  // without a key in clear
    ~RemoteFs();  // writes back; only sync() reports errors of that
    RemoteFs(const RemoteFs&) = delete;
    RemoteFs& operator=(const RemoteFs&) = delete;

    // Errc::acces: the key is refused. Errc::unavailable, with each host's reason, if no leader can
    // be asked now.
    Status connect(ClientOptions options);
    void act_as(uint32_t uid, uint32_t gid);  // instead of this process's user; before connect()
    // Before connect(). The connection then outlives a key rotation. Only for manager, issued and
    // S3 keys: for any other, the cluster would take its file to be renewed.
    void renew_key_in_memory();

    Result<Attr> find(const Path& path);        // symbolic links are followed
    Result<Attr> find_link(const Path& path);   // as lstat(2)
    Result<Location> locate(const Path& path);  // its last name, which need not exist
    Result<Attr> make_directory(const std::string& path, uint32_t mode);  // may exist
    Result<std::vector<DirEntry>> list(InodeId directory);
    Result<DirPage> list_page(InodeId directory, uint64_t cookie);  // without "." and ".."
    Status rename(const Path& from, const Path& to, bool may_replace);
    // Gives the root directory to this process's user and group, if it is root's and empty.
    // Like a mount by root, this needs a cluster without keys or a key that allows root.
    Status claim_empty_root();
    Status remove(const Path& path);            // a file, or an empty directory
    Status remove_directory(const Path& path);  // an empty one, or a snapshot
    // `path` changes only after all data is durable. An existing file keeps its owner, attributes
    // and other names (see upload.cc).
    Status upload(const Path& path, const UploadedFile& file);
    Result<Opened> open(InodeId file);
    Status write(HandleId handle, uint64_t offset, Buffer data);
    // Short only at the end.
    Result<ReadData> read(HandleId handle, uint64_t offset, uint64_t size);
    // A new file with the data that `source` had at one moment, which they share where they can.
    // Whole, or not there.
    struct Cloned {
        uint64_t bytes = 0;
        uint64_t shared = 0;  // of them
        // An error: the source changed meanwhile, and this is why no snapshot could be used. The
        // clone may then mix older and newer data.
        Status snapshot_refusal = {};
        uint64_t incomplete = 0;  // files of a tree; their clones are incomplete too
    };
    Result<Cloned> clone(const std::string& source, const std::string& path);
    // The same of a directory and all below it, as of one moment; for root only (tree_clone.cc).
    // It serves the cases that start_clone() declines.
    Result<Cloned> clone_tree(const Attr& from, const std::string& path);
    // Both then remove their work and their snapshot, and fail with Errc::intr.
    void end_clones_if(bool (*is_interrupted)());
    void close(HandleId handle);

    // Tree jobs, which the leader runs (leader_jobs.cc). The result is the job's number.
    // Errc::opnotsupp: use clone_tree().
    Result<uint64_t> start_removal(const std::string& directory, bool bypasses_trash = false);
    Result<uint64_t> start_chown(const std::string& directory, const SetAttrs& owner);
    Result<uint64_t> start_clone(const std::string& directory, const std::string& path);
    Result<Json> own_jobs(uint64_t id = 0);  // a list of that one, or of all
    Status cancel_job(uint64_t id);

    uint32_t volume_group();
    Result<std::string> path_of(InodeId directory);
    Result<std::string> read_link(InodeId link);
    // Of any type in `mode` but a regular file. `target` is that of a symbolic link.
    Result<Attr> make_node(const Path& path,
                           uint32_t mode,
                           uint32_t device,
                           const std::string& target);
    Status link(InodeId file, const Path& path);
    Result<Attr> set_attributes(InodeId ino, const SetAttrs& changes);
    Result<Bytes> list_xattrs(InodeId ino);  // names, each ended by a NUL
    Result<Bytes> get_xattr(InodeId ino, const std::string& name);
    Status set_xattr(InodeId ino, const std::string& name, View value);
    Status remove_xattr(InodeId ino, const std::string& name);
    Result<uint64_t> seek_data(HandleId handle, uint64_t offset);  // Errc::nxio: none follows
    Result<StatFs> statfs(InodeId directory);
    Status sync();

private:
    friend class RemoteEntries;
    struct Inside;
    class FileClone;
    class TreeClone;
    class Upload;
    std::unique_ptr<Inside> inside_;
};

}  // namespace lumeofs::client
