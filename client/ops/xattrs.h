// SPDX-License-Identifier: Apache-2.0
// Xattrs: extended attributes, with ACLs and file capabilities.
//
// The kernel asks for these two at each check of permissions, and before writes. The flags of an
// inode say that it has none, without a message; one that it has is kept for the version of the
// inode. single-thread: the loop.
#pragma once

#include "client/ops/attributes.h"

namespace lumeofs::client {

class Xattrs {
public:
    Xattrs(MetaClient& meta,
           KnownNames& names,
           Changes& changes,
           Inodes& inodes,
           Flusher& flusher,
           Attributes& attributes)
        : meta_(meta),
          names_(names),
          changes_(changes),
          inodes_(inodes),
          flusher_(flusher),
          attributes_(attributes) {}

    void get(const Caller& caller, InodeId ino, const std::string& name, Done<Bytes> done);
    void list(const Caller& caller, InodeId ino, Done<Bytes> done);
    void set(const Caller& caller, const wire::SetXattrT& op, StatusDone done);
    void remove(const Caller& caller, const wire::RemoveXattrT& op, StatusDone done);

private:
    struct Kept {
        uint64_t version = 0;
        Bytes value;
    };
    void after_own_changes(InodeId ino, bool matter, const Task& then);
    MetaDone changed(StatusDone done);

    MetaClient& meta_;
    KnownNames& names_;
    Changes& changes_;
    Inodes& inodes_;
    Flusher& flusher_;
    Attributes& attributes_;
    std::map<std::pair<InodeId, uint32_t>, Kept> kept_;  // ACLs, by their flags
};

}  // namespace lumeofs::client
