// SPDX-License-Identifier: Apache-2.0
// LogQuotas: decides whether quotas allow a change to return from memory, and charges it.
//
//   creation  needs a borrowed inode of each account that limits inodes
//   rename    must stay below the same directory quotas
//   chown     must be root's, which no quota refuses, or go to owners without limits
//
// The leader decides all other cases. single-thread: the loop.
#pragma once

#include <optional>
#include <vector>

#include "client/coherence/quota_loans.h"
#include "client/coherence/quotas.h"
#include "client/names/written_directories.h"
#include "common/base/owner.h"

namespace lumeofs::client {

class LogQuotas {
public:
    using Supply = QuotaLoans::Supply;

    LogQuotas(MetaClient& meta,
              const NameCache& cache,
              const WrittenDirectories& directories,
              Quotas& quotas,
              QuotaLoans& loans)
        : meta_(meta), cache_(cache), directories_(directories), quotas_(quotas), loans_(loans) {}

    // Requires: the change has a LogPlan. After `requested`, wait() and try again.
    Supply admit(const Caller& caller, const wire::MutationOpUnion& op);
    void wait(Task then) { loans_.wait(std::move(then)); }
    // For an admitted change, before the cache and the log get it. Adds a new file's rooms.
    void charge(const Caller& caller, const wire::MutationOpUnion& op, wire::MetaReplyT* reply);

    // The same for attributes that are committed with the file's data.
    bool may_gather(const Caller& caller, const Inode& inode, const SetAttrs& attrs);
    void charge_gathered(const Inode& inode, const SetAttrs& attrs);

private:
    using Accounts = std::optional<std::vector<InodeId>>;  // nothing: an id map hides an owner

    const wire::IdMap* ids() const;
    bool add_owner(Owner owner, std::vector<InodeId>* accounts) const;
    Accounts accounts_of_new(const Caller& caller, InodeId parent) const;
    Accounts new_owners(const Attr& was, const SetAttrs& attrs) const;
    Accounts new_owners(const wire::SetAttrT& op) const;
    Supply prepare(const Accounts& accounts, QuotaLoans::Need need);
    Supply admit_chown(const Caller& caller, const Accounts& owners);
    void charge_chown(InodeId ino, const Accounts& owners);
    void charge_new(const Caller& caller, InodeId parent, wire::MetaReplyT* reply);

    MetaClient& meta_;
    const NameCache& cache_;
    const WrittenDirectories& directories_;
    Quotas& quotas_;
    QuotaLoans& loans_;
};

}  // namespace lumeofs::client
