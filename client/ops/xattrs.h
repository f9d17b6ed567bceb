// SPDX-License-Identifier: Apache-2.0
// Xattrs: extended attributes, with ACLs and file capabilities.
//
// Under a lease, ACLs and small attributes are read from the inode's attributes, and larger ones
// cost one request for each version of the inode. single-thread: the loop.
#pragma once

#include "client/names/xattr_answers.h"
#include "client/ops/attributes.h"

namespace lumeofs::client {

class Xattrs {
public:
    Xattrs(MetaClient& meta,
           KnownNames& names,
           Changes& changes,
           Inodes& inodes,
           Flusher& flusher,
           Attributes& attributes,
           MetadataBudget& budget)
        : meta_(meta),
          names_(names),
          changes_(changes),
          inodes_(inodes),
          flusher_(flusher),
          attributes_(attributes),
          answers_(budget) {}

    void get(const Caller& caller, InodeId ino, const std::string& name, Done<Bytes> done);
    void list(const Caller& caller, InodeId ino, Done<Bytes> done);
    void set(const Caller& caller, const wire::SetXattrT& op, StatusDone done);
    void remove(const Caller& caller, const wire::RemoveXattrT& op, StatusDone done);

private:
    template <typename Query>
    void ask(const Caller& caller, const Query& op, const std::string& question, Done<Bytes> done);
    bool must_follow_data(const Caller& caller, const wire::SetXattrT& op) const;
    void after_own_changes(InodeId ino, bool matter, const Task& then);
    MetaDone changed(StatusDone done);

    MetaClient& meta_;
    KnownNames& names_;
    Changes& changes_;
    Inodes& inodes_;
    Flusher& flusher_;
    Attributes& attributes_;
    XattrAnswers answers_;
};

}  // namespace lumeofs::client
