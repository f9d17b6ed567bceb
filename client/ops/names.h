// SPDX-License-Identifier: Apache-2.0
// Names: what is found, made, moved and removed by name; directories; paths. Entries of a directory
// are fetched in larger pages than the kernel asks for and kept in the handle.
// single-thread: the loop.
#pragma once

#include <string>

#include "client/inode/inodes.h"
#include "client/names/listing_prefetch.h"
#include "client/ops/attributes.h"
#include "client/ops/open_files.h"
#include "client/rpc/meta_client.h"

namespace lumeofs::client {

class Names {
public:
    Names(MetaClient& meta,
          KnownNames& known,
          Changes& changes,
          Inodes& inodes,
          Attributes& attributes,
          OpenFiles& files,
          const ClientOptions& options)
        : meta_(meta),
          known_(known),
          changes_(changes),
          inodes_(inodes),
          attributes_(attributes),
          files_(files),
          options_(options) {}

    // Finds the directory that is mounted; all else begins there.
    void start(const std::string& subdir, StatusDone done);
    void set_root(InodeId root);
    InodeId root() const { return root_; }
    void tick() { prefetch_.tick(); }

    // See Vfs::is_inside(). Here an inode that is gone is Errc::noent.
    bool is_inside(InodeId ino) const;
    void check_inside(const Caller& caller, InodeId ino, StatusDone done);
    // Empty if it is too long, or the inode is a file without a name.
    void path_of(const Caller& caller, InodeId ino, Done<std::string> done);

    // The answer of lookup(), without asking the leader; nullopt: not known, or not there.
    std::optional<Attr> known(const Caller& caller, InodeId parent, const std::string& name);
    // The same with Attributes::permissions(), for a kernel: it asks again for a stat.
    std::optional<Attr> passable(const Caller& caller, InodeId parent, const std::string& name);
    void lookup(const Caller& caller, InodeId parent, const std::string& name, Done<Attr> done);
    void lookup_dots(const Caller& caller, InodeId ino, bool parent, Done<Attr> done);
    // Directories and other things but regular files that are to be opened.
    void make(const Caller& caller, wire::MakeT op, Done<Attr> done);
    void readlink(const Caller& caller, InodeId ino, Done<std::string> done);
    void link(const Caller& caller, wire::LinkT op, Done<Attr> done);
    void unlink(const Caller& caller, wire::UnlinkT op, StatusDone done);
    void rename(const Caller& caller, wire::RenameT op, StatusDone done);
    void change_entry(const Caller& caller, wire::ChangeEntryT op, Done<Attr> done);
    HandleId opendir(InodeId ino);
    // `plus`: with attributes where they are known.
    void readdir(const Caller& caller,
                 const HandlePtr& dir,
                 uint64_t cookie,
                 uint32_t max_bytes,
                 bool plus,
                 Done<DirPage> done);
    void releasedir(HandleId id);
    // `links`: how many were followed so far.
    void resolve(const Caller& caller,
                 InodeId from,
                 std::string path,
                 bool follow,
                 int links,
                 Done<Attr> done);

private:
    InodeId way_into_view(InodeId parent, const std::string& name);  // 0: the name is none
    // Like lookup() and readdir(), but these wait for no prefetch.
    void find(const Caller& caller, InodeId parent, const std::string& name, Done<Attr> done);
    void read_page(const Caller& caller,
                   const HandlePtr& dir,
                   uint64_t cookie,
                   uint32_t max_bytes,
                   bool plus,
                   Done<DirPage> done);
    void learn_path(InodeId ino, const std::string& path);
    ListedNames names_of(const wire::MetaReplyT& page, InodeId dir) const;
    void end_linger(uint64_t parent, const std::string& name);

    MetaClient& meta_;
    KnownNames& known_;
    Changes& changes_;
    Inodes& inodes_;
    Attributes& attributes_;
    OpenFiles& files_;
    const ClientOptions& options_;
    ListingPrefetch prefetch_{known_};
    InodeId root_ = kRootInode;
    bool learning_path_ = false;
    int paths_to_skip_ = 0;
};

}  // namespace lumeofs::client
