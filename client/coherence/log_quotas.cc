// SPDX-License-Identifier: Apache-2.0
#include "client/coherence/log_quotas.h"

#include <sys/stat.h>

#include <algorithm>

#include "common/wire/id_map.h"

namespace lumeofs::client {
namespace {

InodeId nearest_quota(const QuotaScope* scope) {
    return scope && !scope->directories.empty() ? scope->directories.front() : InodeId{};
}

}  // namespace

const wire::IdMap* LogQuotas::ids() const {
    return meta_.exported() ? meta_.exported()->ids.get() : nullptr;
}

bool LogQuotas::add_owner(Owner owner, std::vector<InodeId>* accounts) const {
    if (const wire::IdMap* map = ids(); map && map->hides()) {
        const bool is_group = owner.kind == Owner::Kind::group;
        // All owners outside the map appear under this one id.
        if (owner.id == wire::squashed(*map, is_group) || !wire::is_mapped(*map, owner.id))
            return false;
        owner.id = wire::in_cluster(*map, owner.id, is_group);
    }
    accounts->push_back(owner.account());
    return true;
}

LogQuotas::Accounts LogQuotas::accounts_of_new(const Caller& caller, InodeId parent) const {
    const QuotaScope* scope = directories_.quota_scope(parent);
    if (!scope) return std::vector<InodeId>();
    std::vector<InodeId> accounts = scope->directories;
    if (!scope->has_owner_quotas) return accounts;
    const Attr dir = *cache_.attr(parent);
    const uint32_t gid = (dir.mode & S_ISGID) != 0 ? dir.gid : caller.gid;
    if (!add_owner({Owner::Kind::user, caller.uid}, &accounts) ||
        !add_owner({Owner::Kind::group, gid}, &accounts))
        return std::nullopt;
    return accounts;
}

LogQuotas::Accounts LogQuotas::new_owners(const Attr& was, const SetAttrs& attrs) const {
    std::vector<InodeId> accounts;
    const uint32_t uid = attrs.uid.value_or(was.uid), gid = attrs.gid.value_or(was.gid);
    if ((uid != was.uid && !add_owner({Owner::Kind::user, uid}, &accounts)) ||
        (gid != was.gid && !add_owner({Owner::Kind::group, gid}, &accounts)))
        return std::nullopt;
    return accounts;
}

LogQuotas::Accounts LogQuotas::new_owners(const wire::SetAttrT& op) const {
    const InodeId ino{op.ino};
    const QuotaScope* scope = directories_.quota_scope(cache_.leased_under(ino));
    if (!scope || !scope->has_owner_quotas) return std::vector<InodeId>();
    SetAttrs attrs;
    if ((op.valid & static_cast<uint32_t>(wire::SetAttrBits::uid)) != 0) attrs.uid = op.uid;
    if ((op.valid & static_cast<uint32_t>(wire::SetAttrBits::gid)) != 0) attrs.gid = op.gid;
    return new_owners(*cache_.attr(ino), attrs);
}

LogQuotas::Supply LogQuotas::prepare(const Accounts& accounts, QuotaLoans::Need need) {
    if (!accounts) return Supply::refused;
    Supply worst = Supply::ready;
    for (const InodeId account : *accounts) worst = std::max(worst, loans_.prepare(account, need));
    return worst;
}

LogQuotas::Supply LogQuotas::admit_chown(const Caller& caller, const Accounts& owners) {
    const Supply known = prepare(owners, QuotaLoans::Need::limits);
    if (!owners || known != Supply::ready || (caller.uid == 0 && !ids())) return known;
    const auto is_limited = [this](InodeId owner) {
        return loans_.limits(owner).bytes || loans_.limits(owner).inodes;
    };
    return std::ranges::any_of(*owners, is_limited) ? Supply::refused : Supply::ready;
}

LogQuotas::Supply LogQuotas::admit(const Caller& caller, const wire::MutationOpUnion& op) {
    if (const auto* make = op.AsMake()) {
        return prepare(
            accounts_of_new(caller, InodeId{make->parent}),
            S_ISREG(make->mode) ? QuotaLoans::Need::inode_and_room : QuotaLoans::Need::inode);
    }
    if (const auto* set = op.AsSetAttr()) return admit_chown(caller, new_owners(*set));
    const auto* rename = op.AsRename();
    const bool crosses =
        rename && nearest_quota(directories_.quota_scope(InodeId{rename->parent})) !=
                      nearest_quota(directories_.quota_scope(InodeId{rename->new_parent}));
    return crosses ? Supply::refused : Supply::ready;
}

// As in the leader's replies, the nearest directory that limits bytes stands for all of them.
void LogQuotas::charge_new(const Caller& caller, InodeId parent, wire::MetaReplyT* reply) {
    const QuotaScope* scope = directories_.quota_scope(parent);
    const Accounts accounts = accounts_of_new(caller, parent);
    if (!scope || !accounts) return;
    reply->owner_quotas = scope->has_owner_quotas;
    for (const InodeId account : *accounts) {
        if (loans_.limits(account).bytes && (reply->rooms.empty() || Owner::is_account(account)))
            reply->rooms.push_back(quotas_.room(account));
        loans_.spend(account);
    }
}

void LogQuotas::charge_chown(InodeId ino, const Accounts& owners) {
    if (!owners) return;
    for (const InodeId owner : *owners)
        quotas_.change_owner(ino, owner, loans_.limits(owner).bytes);
}

void LogQuotas::charge(const Caller& caller,
                       const wire::MutationOpUnion& op,
                       wire::MetaReplyT* reply) {
    if (const auto* make = op.AsMake()) charge_new(caller, InodeId{make->parent}, reply);
    if (const auto* set = op.AsSetAttr()) charge_chown(InodeId{set->ino}, new_owners(*set));
    if (op.AsUnlink() || op.AsRename()) quotas_.note_logged_removal();
}

bool LogQuotas::may_gather(const Caller& caller, const Inode& inode, const SetAttrs& attrs) {
    if (!inode.held->owner_quotas) return true;
    const Accounts owners = new_owners(inode.shown(), attrs);
    if (owners && owners->empty()) return true;
    return cache_.leased_under(inode.ino) && admit_chown(caller, owners) == Supply::ready;
}

void LogQuotas::charge_gathered(const Inode& inode, const SetAttrs& attrs) {
    if (inode.held->owner_quotas) charge_chown(inode.ino, new_owners(inode.shown(), attrs));
}

}  // namespace lumeofs::client
