// SPDX-License-Identifier: Apache-2.0
// ViewFiles: files in snapshots, in the trash and in the control directory, opened for reading.
//
// The leader does not hear of these opens. Each handle has an Inode of its own, as if under a lease
// to read, so the Reader serves it. A snapshot may be removed meanwhile, and its chunks be written
// to again. So bytes of chunks count only if the file is still there after they were read.
// single-thread: the loop.
#pragma once

#include "client/inode/inodes.h"
#include "client/ops/reader.h"
#include "client/rpc/meta_client.h"

namespace lumeofs::client {

class ViewFiles {
public:
    ViewFiles(MetaClient& meta,
              Inodes& inodes,
              Reader& reader,
              std::function<ClientStatus()> status)
        : meta_(meta), inodes_(inodes), reader_(reader), status_(std::move(status)) {}

    void open(const Caller& caller, InodeId number, uint32_t flags, const Done<Opened>& done);
    void read(const Caller& caller, const HandlePtr& file, DataRange range, Done<ReadData> done);
    Seen seen(const Handle& file) const {  // also of a file of the live tree
        return meta_.views.find(file.ino).value_or(Seen{wire::kLiveView, file.ino, {}});
    }

private:
    void open_control(InodeId number, uint64_t which, const Done<Opened>& done);
    Opened add_handle(wire::MetaReplyT layout);

    MetaClient& meta_;
    Inodes& inodes_;
    Reader& reader_;
    const std::function<ClientStatus()> status_;
};

}  // namespace lumeofs::client
