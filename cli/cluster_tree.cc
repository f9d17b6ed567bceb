// SPDX-License-Identifier: Apache-2.0
// The FileTree of a cluster.

#include <absl/strings/str_split.h>

#include "cli/file_tree.h"
#include "common/base/absl_view.h"
#include "common/base/inode_flags.h"

namespace lumeofs::cli {
namespace {

client::Path remote_path(const TreePath& place) {
    if (!place.directory) return place.path;
    return {place.directory, place.path.substr(place.path.rfind('/') + 1)};
}

class ClusterTree final : public FileTree {
public:
    explicit ClusterTree(client::RemoteFs& fs) : fs_(fs) {}

    Result<TreeEntry> find(const TreePath& place, bool follow) override {
        const client::Path path = remote_path(place);
        const Result<client::Attr> attr = follow ? fs_.find(path) : fs_.find_link(path);
        if (!attr) return attr.code();
        return TreeEntry{place.path, *attr};
    }

    Result<std::vector<std::string>> list(const TreeEntry& directory) override {
        LFS_ASSIGN(const auto entries, fs_.list(directory.attr.ino));
        std::vector<std::string> names;
        names.reserve(entries.size());
        for (const client::DirEntry& entry : entries) names.push_back(entry.name);
        return names;
    }

    Result<std::string> read_link(const TreeEntry& entry) override {
        return fs_.read_link(entry.attr.ino);
    }

    Result<XattrValues> xattrs(const TreeEntry& entry) override {
        if (entry.attr.xattrs.is_complete() && entry.attr.xattrs.names().empty())
            return XattrValues();
        LFS_ASSIGN(const Bytes listed, fs_.list_xattrs(entry.attr.ino));
        const std::vector<std::string> names =
            absl::StrSplit(to_absl(as_text(listed)), '\0', absl::SkipEmpty());
        XattrValues values;
        for (const std::string& name : names) {
            const Result<Bytes> value = fs_.get_xattr(entry.attr.ino, name);
            if (value.code() == Errc::nodata || value.code() == Errc::perm) continue;
            LFS_TRY(value);
            values[name] = as_text(*value);
        }
        return values;
    }

    Result<uint64_t> read(const TreeEntry& file, const DataSink& sink) override {
        LFS_ASSIGN(const client::Opened opened, fs_.open(file.attr.ino));
        Result<uint64_t> size = read_open(opened, file.is_sparse(), sink);
        fs_.close(opened.handle);
        return size;
    }

    Status store(const TreePath& place, const StoredFile& file) override {
        const auto fill = [&](client::HandleId handle) -> Status {
            uint64_t end = 0;
            const DataSink write = [&](uint64_t offset, const Buffer& data) {
                end = offset + data.size();
                return fs_.write(handle, offset, data);
            };
            LFS_ASSIGN(const uint64_t size, file.source(write));
            return end < size ? write(size - 1, Buffer::copy_of(Bytes(1))) : ok_status();
        };
        const auto before_naming = [&](const client::Attr& staged) {
            file.before_naming({place.path, staged});
        };
        return fs_.upload(remote_path(place),
                          {.mode = file.like.mode & 07777,
                           .size = std::min(file.like.size, file.like.allocated),
                           .fill = fill,
                           .before_naming = before_naming,
                           .is_new = file.target == StoredFile::Target::absent,
                           .is_alone = file.is_alone});
    }

    Result<TreeEntry> make(const TreePath& place,
                           const client::Attr& like,
                           const std::string& target) override {
        LFS_ASSIGN(const client::Attr made,
                   fs_.make_node(remote_path(place), like.mode, like.rdev, target));
        return TreeEntry{place.path, made};
    }

    Status link(const TreeEntry& file, const TreePath& place) override {
        return fs_.link(file.attr.ino, remote_path(place));
    }

    Status rename(const TreePath& from, const TreePath& to) override {
        return fs_.rename(remote_path(from), remote_path(to), true);
    }

    Status remove(const TreePath& place) override { return fs_.remove(remote_path(place)); }

    Status change(const TreeEntry& entry, const client::SetAttrs& changes) override {
        return fs_.set_attributes(entry.attr.ino, changes).status();
    }

    Status set_xattr(const TreeEntry& entry,
                     const std::string& name,
                     const std::string& value) override {
        return fs_.set_xattr(entry.attr.ino, name, as_view(value));
    }

    Status remove_acls(const TreeEntry& entry) override {
        for (const std::string_view name : {kAclName, kDefaultAclName}) {
            if ((entry.attr.flags & InodeFlags::of_xattr(name)) != 0)
                LFS_TRY(fs_.remove_xattr(entry.attr.ino, std::string(name)));
        }
        return ok_status();
    }

private:
    Result<uint64_t> read_open(const client::Opened& file, bool is_sparse, const DataSink& sink) {
        for (uint64_t offset = 0;;) {
            if (is_sparse) {
                const Result<uint64_t> next = fs_.seek_data(file.handle, offset);
                if (next.code() == Errc::nxio) return std::max(offset, file.attr.size);
                LFS_TRY(next);
                offset = *next;
            }
            LFS_ASSIGN(const client::ReadData data, fs_.read(file.handle, offset, kTransferPiece));
            for (const Buffer& part : data.parts) {
                LFS_TRY(sink(offset, part));
                offset += part.size();
            }
            if (data.size < kTransferPiece) return offset;
        }
    }

    client::RemoteFs& fs_;
};

}  // namespace

std::unique_ptr<FileTree> cluster_tree(client::RemoteFs& fs) {
    return std::make_unique<ClusterTree>(fs);
}

}  // namespace lumeofs::cli
