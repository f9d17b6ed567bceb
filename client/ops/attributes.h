// SPDX-License-Identifier: Apache-2.0
// Attributes: getattr, setattr and statfs. The leader's answer is shown
// with our own unwritten changes laid over it.
// single-thread: the loop.
#pragma once

#include <optional>
#include <string>

#include "client/coherence/atimes.h"
#include "client/coherence/flusher.h"
#include "client/coherence/leases.h"
#include "client/inode/inodes.h"
#include "client/names/known_names.h"
#include "client/ops/changes.h"
#include "client/rpc/convert.h"
#include "client/rpc/meta_client.h"

namespace lumeofs::client {

class Attributes {
public:
    Attributes(MetaClient& meta,
               KnownNames& names,
               Changes& changes,
               Inodes& inodes,
               Leases& leases,
               Flusher& flusher,
               Atimes& atimes,
               const Advance& advance)
        : meta_(meta),
          names_(names),
          changes_(changes),
          inodes_(inodes),
          leases_(leases),
          flusher_(flusher),
          atimes_(atimes),
          advance_(advance) {}

    void getattr(const Caller& caller, InodeId ino, Done<Attr> done);
    void setattr(const Caller& caller, InodeId ino, const SetAttrs& attrs, Done<Attr> done);
    // Truncating a new file to its present size only sets its times.
    SetAttrs without_same_size(const Caller& caller, InodeId ino, const SetAttrs& attrs) const;
    // For a caller whose kernel has not checked for him.
    void check_open(const Caller& caller, InodeId ino, uint32_t flags, StatusDone done);
    // If the root lacks `wanted_bytes`, the leader first waits for deleted data to be freed.
    void statfs(const Caller& caller, InodeId ino, Done<StatFs> done, uint64_t wanted_bytes = 0);
    void was_read(InodeId ino);
    const Atimes& atimes() const { return atimes_; }

    // Without asking the leader; nullopt: not known here.
    std::optional<Attr> known(const Caller& caller, InodeId ino) const;
    // Of a directory that has only a permission lease. Times, size and link count may be outdated.
    std::optional<Attr> permissions(const Caller& caller, InodeId dir) const;
    // The flag is known to be clear. A partial lease suffices: the kernel asks before each write.
    bool lacks_flag(const Caller& caller, InodeId ino, uint32_t flag) const;
    // An answer of the leader as it is shown, with what the kernel may keep of it, and of the name
    // that it was asked for by.
    Result<Attr> answered(const Caller& caller, const MetaAnswer& answer);
    Result<Attr> answered(const Caller& caller,
                          const MetaAnswer& answer,
                          InodeId parent,
                          const std::string& name);
    Attr lent(const Caller& caller, Attr attr);
    Attr lent(const Caller& caller, Attr attr, InodeId parent, const std::string& name);
    // The same for the answer to a create.
    Attr lent_at_create(const Caller& caller, Attr attr, InodeId parent, const std::string& name);

private:
    Nanos name_time(const Caller& caller, InodeId parent, const std::string& name, InodeId child);
    void set(const Caller& caller, InodeId ino, const SetAttrs& attrs, Done<Attr> done);
    void set_size_in_order(const Caller& caller,
                           InodeId ino,
                           const SetAttrs& attrs,
                           const Done<Attr>& done);
    void set_size(const Caller& caller, InodeId ino, const SetAttrs& attrs, Done<Attr> done);
    void resize(const Caller& caller,
                const InodePtr& inode,
                const SetAttrs& attrs,
                Done<Attr> done);
    bool may_gather(const Caller& caller, const Inode& inode, const SetAttrs& attrs) const;
    void gather(const InodePtr& inode, const SetAttrs& attrs);
    bool may_join_data(const Caller& caller, const Inode& inode, const SetAttrs& attrs) const;
    void join_data(const Caller& caller,
                   const InodePtr& inode,
                   const SetAttrs& attrs,
                   const Done<Attr>& done);

    MetaClient& meta_;
    KnownNames& names_;
    Changes& changes_;
    Inodes& inodes_;
    Leases& leases_;
    Flusher& flusher_;
    Atimes& atimes_;
    const Advance& advance_;
};

}  // namespace lumeofs::client
