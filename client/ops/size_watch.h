// SPDX-License-Identifier: Apache-2.0
// SizeWatch: tells the kernel when other mounts have extended a file that is being read here.
//
// sendfile, splice, copy_file_range and page faults stop at the size that the kernel has, and send
// no request. Nor does a reader hear of writes once its lease is gone. So each second the sizes of
// such files are looked up, a bounded number at a time. A file that is no longer written costs no
// requests, because its attributes are leased. single-thread: the loop.
#pragma once

#include <set>

#include "client/coherence/pages.h"
#include "client/names/known_names.h"

namespace lumeofs::client {

class SizeWatch {
public:
    SizeWatch(Loop& loop, KnownNames& names, Inodes& inodes, Pages& pages)
        : loop_(loop), names_(names), inodes_(inodes), pages_(pages) {}

    void tick();

private:
    void look_up(const InodePtr& inode);
    void found(Inode& inode, uint64_t size);

    Loop& loop_;
    KnownNames& names_;
    Inodes& inodes_;
    Pages& pages_;
    Nanos next_round_ = 0;
    InodeId position_;  // in the current round
    std::set<InodeId> asking_;
};

}  // namespace lumeofs::client
