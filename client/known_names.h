// SPDX-License-Identifier: Apache-2.0
// KnownNames: names and attributes that this mount knows under read leases, and the ways to the
// leader that they depend on.
//
// Answers that may be kept go into the cache (name_cache.h); each change of ours goes past it, as
// nothing may be said of what it touches until it is answered. A known name or attribute may be
// lent to the kernel for a moment (lent.h), and a read lease is given back only when that time is
// over.
// single-thread: the loop.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <utility>

#include "client/lent.h"
#include "client/meta_client.h"
#include "client/name_cache.h"
#include "client/types.h"
#include "common/env/own_loop.h"

namespace lumeofs::client {

class KnownNames {
public:
    KnownNames(OwnLoop& loop, MetaClient& meta, Nanos kernel_time, Task gave_all_back)
        : loop_(loop), meta_(meta), lent_(kernel_time), gave_all_back_(std::move(gave_all_back)) {}

    // --- changes, as Change has them; `op` is one of the mutations
    template <typename T>
    void change(const Caller& caller, T op, MetaDone done) {
        mutate(Change::plain, caller, any(std::move(op)), std::move(done));
    }
    // The result is the request's number.
    template <typename T>
    uint64_t change_leased(const Caller& caller, T op, MetaDone done) {
        return mutate(Change::leased, caller, any(std::move(op)), std::move(done));
    }
    // Of data: nobody checks permissions, that was done for the write.
    template <typename T>
    uint64_t write_back(T op, MetaDone done) {
        return change_leased({}, std::move(op), std::move(done));
    }

    // --- questions; what the answers say is kept as far as they allow it
    void lookup(const Caller& caller, InodeId parent, const std::string& name, MetaDone done);
    void getattr(const Caller& caller, InodeId ino, MetaDone done);
    void list(const Caller& caller, const wire::ReadDirT& op, MetaDone done);

    // --- what is known
    // May it be told? Our leases count, and the leader need not check permissions.
    bool counts(const Caller& caller) const { return !caller.check && meta_.lease_valid(); }
    std::optional<Attr> attr(InodeId ino) const { return cache_.attr(ino); }
    Attr* kept_attr(InodeId ino) { return cache_.kept_attr(ino); }
    // As NameCache::child().
    std::optional<InodeId> child(InodeId parent, const std::string& name) const {
        return cache_.child(parent, name);
    }
    void keep_places() { cache_.keep_places(); }
    bool leads(InodeId top, InodeId ino) const { return counts({}) && cache_.leads(top, ino); }
    // For how long the kernel may keep attributes, or a name, that it is told now; 0: not at all.
    Nanos lend_attr(const Caller& caller, InodeId ino);
    Nanos lend_name(const Caller& caller, InodeId parent, const std::string& name, InodeId child);

    // --- the end of read leases; the results say when the kernel has nothing of them any more
    Nanos recall(InodeId ino, uint64_t last_grant);
    Nanos forget_all();

private:
    template <typename T>
    static wire::MutationOpUnion any(T op) {
        wire::MutationOpUnion request;
        request.Set(std::move(op));
        return request;
    }
    uint64_t mutate(Change change, const Caller& caller, wire::MutationOpUnion op, MetaDone done);
    // Asks, and lets `learn` keep what the answer says.
    using Learn = std::function<void(const MetaAnswer&, uint64_t epoch)>;
    template <typename T>
    void ask(const Caller& caller, T op, Learn learn, MetaDone done) {
        auto answered = [this, learn, epoch = cache_.epoch(), done](MetaAnswer answer) {
            learn(answer, epoch);
            drop_if_full();
            done(std::move(answer));
        };
        meta_.query(caller, std::move(op), answered);
    }
    void drop_if_full();

    OwnLoop& loop_;
    MetaClient& meta_;
    NameCache cache_;
    Lent lent_;
    const Task gave_all_back_;
};

}  // namespace lumeofs::client
