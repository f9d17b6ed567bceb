// SPDX-License-Identifier: Apache-2.0
#include "metad/sessions/conflicts.h"

#include <sys/stat.h>

#include <algorithm>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>

#include "common/base/acl.h"
#include "common/base/inode_flags.h"
#include "common/base/log.h"
#include "common/wire/footprint.h"
#include "metad/namespace/records/sessions.h"
#include "metad/namespace/records/write_fence.h"
#include "metad/sessions/export_guard.h"

namespace lumeofs::metad {
namespace {

// A client stops logging several seconds before others can take its leases. Its own changes are
// at most a clock adjustment later than the operation.
constexpr Nanos kOwnChangeMargin = kSecond;
constexpr size_t kMarkedPerCommand = 100;

// The parts of an inode that an operation overwrites or depends on.
struct Concerns {
    bool everything = false;
    bool contents = false;
    bool mtime = false;
    bool permissions = false;  // mode, owner, group and ACLs: each gives the others their meaning
    std::string_view xattr = {};

    bool is_empty() const {
        return !everything && !contents && !mtime && !permissions && xattr.empty();
    }
};

Concerns concerns_of(const wire::LoggedOpT& logged, const wire::AttrT& attr) {
    const wire::MutationOpUnion& op = logged.op;
    if (wire::changes_acl(op)) return {.permissions = true};
    if (const auto* xattr = op.AsSetXattr()) return {.xattr = xattr->name};
    if (const auto* xattr = op.AsRemoveXattr()) return {.xattr = xattr->name};
    // The entries of a directory are compared by name, and its times protect nothing.
    const bool is_file = !S_ISDIR(attr.mode);
    if (const auto* set = op.AsSetAttr()) {
        using Bits = wire::SetAttrBits;
        const auto sets = [set](Bits any) {
            return (set->valid & static_cast<uint32_t>(any)) != 0;
        };
        const bool sets_id = sets(Bits::mode) && (set->mode & (S_ISUID | S_ISGID)) != 0;
        const bool sets_mtime = is_file && sets(Bits::mtime | Bits::mtime_now);
        return {.contents = sets_mtime || (is_file && sets_id),
                .mtime = sets_mtime,
                .permissions =
                    sets(Bits::mode | Bits::uid | Bits::gid) || (is_file && sets(Bits::kill_suid))};
    }
    if (op.AsLink() || (op.AsRename() && attr.ino == logged.subject)) return {.contents = is_file};
    return {.everything = is_file};  // it is written, removed or replaced
}

// Compares one inode of a replayed operation with what the operation's client knew of it.
class ReplayedInode {
public:
    ReplayedInode(Clients& clients,
                  SessionId session,
                  const wire::BatchT& batch,
                  const wire::AttrT& now)
        : clients_(clients), session_(session), batch_(batch), now_(now), ino_{now.ino} {
        const auto seen = std::ranges::find(batch.seen, now.ino, &wire::InodeVersion::ino);
        if (seen != batch.seen.end()) seen_version_ = seen->version();
    }

    bool has_foreign_change() const {
        if (!seen_version_) return now_.ctime_ns - kOwnChangeMargin > batch_.ops.front()->time_ns;
        return leader_.state.last_change(ino_).has_foreign_change(
            session_, *seen_version_, now_.version);
    }

    bool differs_in(const Concerns& concerns) const {
        if (concerns.is_empty()) return false;
        const wire::AttrT* before = batch_.before.get();
        if (concerns.everything || !seen_version_ || !before || before->ino != now_.ino)
            return true;
        return (concerns.contents && contents_differ(*before)) ||
               (concerns.mtime && before->mtime != now_.mtime) ||
               (concerns.permissions && permissions_differ(*before)) ||
               (!concerns.xattr.empty() && xattr_differs(*before, concerns.xattr));
    }

private:
    // A writer that has failed may have written more than it committed.
    bool contents_differ(const wire::AttrT& before) const {
        return before.data_version != now_.data_version || before.size != now_.size ||
               (now_.flags & InodeFlags::kOverwriting) != 0 || may_be_incomplete(clients_, now_);
    }

    bool permissions_differ(const wire::AttrT& before) const {
        wire::MetaReplyT shown;  // with the client's ids
        shown.attr = std::make_unique<wire::AttrT>(now_);
        ExportGuard(clients_, session_).give_out(&shown);
        return before.mode != now_.mode || before.uid != shown.attr->uid ||
               before.gid != shown.attr->gid ||
               leader_.state.saw_foreign_change(ino_, "", session_, *seen_version_) ||
               xattr_differs(before, kAclName) || xattr_differs(before, kDefaultAclName) ||
               xattr_differs(before, kCapabilityName);  // a chown removes it
    }

    bool xattr_differs(const wire::AttrT& before, std::string_view name) const {
        if (leader_.state.saw_foreign_change(ino_, name, session_, *seen_version_)) return true;
        const uint32_t flag = InodeFlags::of_xattr(name);
        if (flag != 0 && (before.flags & now_.flags & flag) == 0)
            return ((before.flags | now_.flags) & flag) != 0;
        const XattrSet known = XattrSet::decode(before.xattrs);
        const std::optional<View> was = known.find(name);
        const wire::MetaReplyT current = get_xattr(name);
        const auto code = static_cast<Errc>(current.errc);
        // The client does not know all values. A missing one cannot be overwritten.
        if (!was) return code != Errc::nodata;
        if (code != Errc::ok) return true;
        const std::optional<Acl> acl = name == kAclName ? Acl::parse(*was) : std::nullopt;
        return acl ? acl->with_mode(before.mode).bytes() != current.data
                   : !std::ranges::equal(*was, current.data);
    }

    // As the caller, so that a conflict reveals no value that it may not read.
    wire::MetaReplyT get_xattr(std::string_view name) const {
        wire::GetXattrT op;
        op.ino = now_.ino;
        op.name = name;
        wire::QueryT query;
        if (const auto& caller = batch_.ops.front()->caller)
            query.caller = std::make_unique<wire::CallerT>(*caller);
        query.op.Set(std::move(op));
        wire::MetaReplyT reply = leader_.state.query(query);
        ExportGuard(clients_, session_).give_out_xattr(name, now_.mode, &reply.data);
        return reply;
    }

    Clients& clients_;
    LeaderCore& leader_ = clients_.leader;
    const SessionId session_;
    const wire::BatchT& batch_;
    const wire::AttrT& now_;
    const InodeId ino_;
    std::optional<uint64_t> seen_version_;  // nothing: timestamps decide
};

bool would_lose_data(const Clients& clients, const wire::AttrT& source, const wire::AttrT& target) {
    return may_be_incomplete(clients, source) && S_ISREG(target.mode) && target.size > 0 &&
           (target.flags & InodeFlags::kMayLackData) == 0;
}

}  // namespace

bool has_unknown_files(const Clients& clients, SessionId session) {
    if (!session) return false;
    const LiveSession* live = clients.sessions.find(session);
    if (live && live->known && live->attached && live->lapse == Lapse::none) return false;
    if (record::StopConfirmation::exists(clients.leader.records(), session)) return false;
    if (const auto dormant = record::DormantSession::load(clients.leader.records(), session))
        return dormant->phase != record::DormantSession::Phase::asleep_marked;
    if (live && !live->known) return true;
    return clients.leader.state.is_lost_writer(session);
}

bool is_unknown_writer(const LeaderCore& leader, SessionId session, const wire::AttrT& file) {
    return S_ISREG(file.mode) && file.size == 0 &&
           leader.state.last_change(InodeId{file.ino}).session != session;
}

// No leader knows the files of a session that went silent together with the previous leader, so
// the empty files that it changed last are suspect. It may also have written any other earlier
// empty file: those are suspect while the session is missing or dormant.
bool may_be_incomplete(const Clients& clients, const wire::AttrT& file) {
    if ((file.flags & InodeFlags::kMayLackData) != 0) return true;
    if (!S_ISREG(file.mode) || file.size > 0) return false;
    if (has_unknown_files(clients, clients.leader.state.last_change(InodeId{file.ino}).session))
        return true;
    const Nanos elected =
        clients.leader.loop.wall_now() - (clients.leader.loop.now() - clients.leader.since);
    if (file.ctime_ns > elected) return false;
    if (clients.leases.expects_strangers()) return true;
    using record::DormantSession;
    return std::ranges::any_of(
        DormantSession::load_all(clients.leader.records()), [&](const auto& one) {
            return one.phase != DormantSession::Phase::asleep_marked && one.since > file.ctime_ns;
        });
}

void keep_suspicion(Clients& clients, const std::vector<InodeId>& inodes) {
    std::vector<InodeId> suspect;
    for (const InodeId ino : inodes) {
        const auto attr = clients.leader.state.inode(ino);
        if (attr && (attr->flags & InodeFlags::kMayLackData) == 0 &&
            may_be_incomplete(clients, *attr))
            suspect.push_back(ino);
    }
    mark_incomplete(clients.leader, suspect);
}

Status check_replay(Clients& clients, SessionId session, const wire::BatchT& batch) {
    const wire::LoggedOpT& logged = *batch.ops.front();
    const wire::MutationOpUnion& op = logged.op;
    const auto* commit = op.AsCommitWrite();
    if (!wire::fits_batch(op) || op.AsAllocate() || (commit && !commit->written.empty()))
        return Status(Errc::inval, "this operation cannot be replayed without a lease");
    if (const InodeId file = wire::footprint_of(op).write_lease)
        LFS_TRY(ExportGuard(clients, session).check_data(file, true));
    const auto* rename = op.AsRename();
    if (rename && clients.leader.state.resolve(InodeId{rename->parent}, rename->name) !=
                      InodeId{logged.subject})
        return Status(Errc::conflict, "another client has moved or removed the file");
    for (const wire::Footprint::Name& name : wire::footprint_of(op).names) {
        const auto dir = clients.leader.state.inode(name.parent);
        if (!dir || dir->nlink == 0) return Status(Errc::noent, "its directory was removed");
        const auto found = clients.leader.state.resolve(name.parent, name.name);
        if (found && !name.moved && found->value != logged.ino)
            return Status(Errc::exist, "another client has taken the name");
    }
    for (const InodeId ino : clients.leader.state.lease_targets(op)) {
        const auto attr = clients.leader.state.inode(ino);
        if (!attr) continue;
        const ReplayedInode replayed(clients, session, batch, *attr);
        if (!replayed.has_foreign_change()) continue;
        if (replayed.differs_in(concerns_of(logged, *attr)))
            return Status(Errc::conflict, "another client has changed the file");
        keep_suspicion(clients, {ino});
    }
    return {};
}

Status check_replacement(Clients& clients, SessionId session, const wire::MutationOpUnion& op) {
    const auto* rename = op.AsRename();
    if (!rename || (rename->flags & wire::kRenameNoReplace) != 0) return {};
    const auto find = [&](uint64_t parent, const std::string& name) {
        const auto ino = clients.leader.state.resolve(InodeId{parent}, name);
        return ino ? clients.leader.state.inode(*ino) : std::nullopt;
    };
    const auto target = find(rename->new_parent, rename->new_name);
    const auto source = target ? find(rename->parent, rename->name) : std::nullopt;
    if (!source || !target) return {};
    // The writer itself has committed all that it wrote before the rename (N9).
    if (clients.leases.is_author(session, may_be_incomplete(clients, *source) ? *source : *target))
        return {};
    const bool exchanges = (rename->flags & wire::kRenameExchange) != 0;
    if (!would_lose_data(clients, *source, *target) &&
        !(exchanges && would_lose_data(clients, *target, *source)))
        return {};
    Status refusal(Errc::io,
                   "the file is incomplete because its writer stopped responding; "
                   "`touch` it to use it as it is");
    LFS_LOG(
        warn, "inode {} does not replace inode {}: {}", source->ino, target->ino, refusal.text());
    return refusal;
}

// The caller's next command, which releases the files, follows these in the log.
void mark_incomplete(LeaderCore& leader, const std::vector<InodeId>& inodes) {
    for (auto next = inodes.begin(); next != inodes.end();) {
        wire::ApplyTakeT command;
        for (; next != inodes.end() && command.incomplete.size() < kMarkedPerCommand; ++next) {
            const auto attr = leader.state.inode(*next);
            if (attr && S_ISREG(attr->mode) && attr->size == 0)
                command.incomplete.push_back(attr->ino);
        }
        if (command.incomplete.empty()) return;
        wire::CommandOpUnion op;
        op.Set(std::move(command));
        leader.propose(std::move(op), [](const Result<wire::MetaReplyT>&) {});
    }
}

}  // namespace lumeofs::metad
