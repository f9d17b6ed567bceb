// SPDX-License-Identifier: Apache-2.0
// KnownNames: names and attributes that this mount knows under read leases, and the ways to the
// leader that they depend on.
//
// Answers that may be kept go into the cache (name_cache.h). Each change that the leader decides
// goes past it, as nothing may be said of what it touches until it is answered. Changes from memory
// are in the cache and in the log (name_log.h). The kernel may be lent what is known
// (kernel_view.h). That is taken back before its read lease is given up.
// single-thread: the loop.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <utility>

#include "client/base/types.h"
#include "client/names/kernel_view.h"
#include "client/names/name_cache.h"
#include "client/names/name_eviction.h"
#include "client/names/name_log.h"
#include "client/rpc/meta_client.h"
#include "common/env/own_loop.h"

namespace lumeofs::client {

class KnownNames {
public:
    KnownNames(OwnLoop& loop,
               MetaClient& meta,
               MetadataBudget& budget,
               NameCache::Filter is_open,
               NameLog::Lost on_lost)
        : meta_(meta),
          log_(loop, meta, std::move(on_lost)),
          kernel_(loop),
          eviction_(loop, meta, budget, cache_, log_, kernel_, std::move(is_open)) {
        cache_.on_view_reference(std::bind_front(&ViewNumbers::count_cached, &meta_.views));
    }

    NameCache& cache() { return cache_; }
    NameEviction& eviction() { return eviction_; }
    NameLog& log() { return log_; }
    const NameLog& log() const { return log_; }
    KernelView& kernel() { return kernel_; }
    const KernelView& kernel() const { return kernel_; }

    // --- changes at the leader, as Change has them; `op` is one of the mutations
    template <typename T>
    void change(const Caller& caller, T op, MetaDone done) {
        mutate(Change::plain, caller, any(std::move(op)), std::move(done));
    }
    // The result is the request's number.
    template <typename T>
    uint64_t change_leased(const Caller& caller, T op, MetaDone done) {
        return mutate(Change::leased, caller, any(std::move(op)), std::move(done));
    }
    void make_for_recovery(const Caller& caller, wire::MakeT op, MetaDone done) {
        mutate(Change::recovery, caller, any(std::move(op)), std::move(done));
    }
    // Of data: nobody checks permissions, that was done for the write.
    template <typename T>
    uint64_t write_back(T op, MetaDone done) {
        return change_leased({}, std::move(op), std::move(done));
    }
    // The same in the name log. Errc::recall also if the leader could not take it just then.
    void write_back_in_log(wire::MutationOpUnion op, MetaDone done);
    // The kernel is about to move names that it may have been lent. `then` is the rename.
    void before_rename(const wire::RenameT& op, const Task& then);

    // --- questions; what the answers say is kept as far as they allow it
    void lookup(const Caller& caller, InodeId parent, const std::string& name, MetaDone done);
    void getattr(const Caller& caller, InodeId ino, MetaDone done);
    void layout(const Caller& caller, const wire::GetLayoutT& op, MetaDone done);  // in a view
    void list(const Caller& caller, const wire::ReadDirT& op, MetaDone done);
    // Answers `op` from a recalled listing, and asks only for the names that were added since.
    // False: there is none. `done` gets nothing if it has turned out to be of no use.
    using ListedDone = std::function<void(std::optional<ListedNames>)>;
    bool list_additions(const Caller& caller, const wire::ReadDirT& op, ListedDone done);
    void keep_listing(const MetaAnswer& page, uint64_t cookie);  // a survey was just learnt
    std::function<void(const wire::MetaReplyT& page, uint64_t cookie)> on_listing_kept;

    // --- what is known
    // May it be told? Our leases count, and the leader need not check permissions.
    bool counts(const Caller& caller) const { return !caller.check && meta_.lease_valid(); }
    std::optional<Attr> attr(InodeId ino) const { return cache_.attr(ino); }
    Attr* kept_attr(InodeId ino) { return cache_.kept_attr(ino); }
    // As NameCache::child().
    std::optional<InodeId> child(InodeId parent, const std::string& name) const {
        return cache_.child(parent, name);
    }
    // The answer to `op`, without attributes. If it asks for those, all of them are known too.
    std::optional<ListedNames> listed(const Caller& caller, const wire::ReadDirT& op) const;
    // The kept listing may be used once the log has been answered up to here; 0: no need to wait.
    uint64_t listing_awaits(InodeId dir) const;
    void keep_places() { cache_.keep_places(); }
    bool leads(InodeId top, InodeId ino) const { return counts({}) && cache_.leads(top, ino); }
    // For how long the kernel may keep attributes, or a name, that it is told now; 0: not at all.
    // Nothing of a view is lent in this way, since its leases have other numbers.
    Nanos lend_attr(const Caller& caller, const Attr& attr, Nanos most = KernelView::kTime);
    Nanos lend_name(const Caller& caller, InodeId parent, const std::string& name, InodeId child);

    // --- the end of read leases
    void recall(InodeId ino, uint64_t last_grant, Task obeyed);
    void forget_all();

private:
    template <typename T>
    static wire::MutationOpUnion any(T op) {
        wire::MutationOpUnion request;
        request.Set(std::move(op));
        return request;
    }
    static wire::MutationOpUnion any(wire::MutationOpUnion op) { return op; }
    bool may_learn_names(InodeId dir) const;
    uint64_t mutate(Change change, const Caller& caller, wire::MutationOpUnion op, MetaDone done);
    void learn_attr(const MetaAnswer& answer, uint64_t epoch);
    // Asks, and lets `learn` keep what the answer says.
    using Learn = std::function<void(const MetaAnswer&, uint64_t epoch)>;
    template <typename T>
    void ask(const Caller& caller, T op, Learn learn, MetaDone done, bool ahead = false) {
        auto answered = [learn, epoch = cache_.epoch(), done](MetaAnswer answer) {
            learn(answer, epoch);
            done(std::move(answer));
        };
        meta_.query(caller, std::move(op), answered, ahead);
    }

    MetaClient& meta_;
    NameCache cache_;
    NameLog log_;
    KernelView kernel_;
    NameEviction eviction_;
};

}  // namespace lumeofs::client
