// SPDX-License-Identifier: Apache-2.0
// ViewFiles: files in snapshots, in the trash and in the control directory, opened for reading.
//
// The leader does not hear of these opens. Each handle has an Inode of its own, as if under a lease
// to read, so the Reader serves it. A snapshot may be removed meanwhile, and its chunks be written
// to again. So bytes of chunks count only if the file is still there after they were read. The name
// cache can tell that while it has the file (N21), and then also keeps what an open needs.
// single-thread: the loop.
#pragma once

#include <deque>
#include <map>

#include "client/inode/inodes.h"
#include "client/names/known_names.h"
#include "client/ops/reader.h"
#include "client/rpc/meta_client.h"

namespace lumeofs::client {

// The attributes and the layout that an open needs.
struct ViewFile {
    wire::AttrT attr;
    Bytes data;     // if it is inline
    Layout layout;  // the handles share its chunks, and so keep them current
};

class ViewFiles {
public:
    ViewFiles(MetaClient& meta,
              KnownNames& names,
              Inodes& inodes,
              Reader& reader,
              std::function<ClientStatus()> status)
        : meta_(meta),
          names_(names),
          inodes_(inodes),
          reader_(reader),
          status_(std::move(status)) {}

    void open(const Caller& caller, InodeId number, uint32_t flags, const Done<Opened>& done);
    void read(const Caller& caller, const HandlePtr& file, DataRange range, Done<ReadData> done);
    Seen seen(const Handle& file) const {  // also of a file of the live tree
        return meta_.views.find(file.ino).value_or(Seen{wire::kLiveView, file.ino, {}});
    }

    // --- prefetching, for small files of one directory of a snapshot
    bool is_in_snapshot(InodeId number) const { return meta_.views.is_in_snapshot(number); }
    bool tracks(InodeId number) const;  // its layout is cached or requested
    void open_ahead(const std::vector<InodeId>& numbers);
    // Once its layout is cached, `prefetch` gets the Inode that the next open will use.
    void prepare(InodeId number, const std::function<void(const InodePtr&)>& prefetch);
    void tick();

private:
    void open_control(InodeId number, uint64_t which, const Done<Opened>& done);
    void open_from(const ViewFile& file, uint32_t flags, const Done<Opened>& done);
    std::shared_ptr<const ViewFile> keep(wire::MetaReplyT reply);
    InodePtr inode_of(const ViewFile& file);
    Opened add_handle(InodePtr inode);

    MetaClient& meta_;
    KnownNames& names_;
    Inodes& inodes_;
    Reader& reader_;
    const std::function<ClientStatus()> status_;
    std::map<InodeId, std::vector<Task>> requested_;  // layouts, with those who wait for them
    std::deque<InodePtr> prepared_;
    uint32_t idle_ticks_ = 0;
};

}  // namespace lumeofs::client
