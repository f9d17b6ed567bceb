// SPDX-License-Identifier: Apache-2.0
#include "metad/sessions/export_guard.h"

#include <sys/stat.h>

#include "common/base/acl.h"
#include "common/base/inode_flags.h"
#include "common/base/set_id.h"
#include "common/wire/footprint.h"
#include "common/wire/id_map.h"
#include "common/wire/mirror.h"
#include "common/wire/views.h"
#include "metad/namespace/records/write_fence.h"

namespace lumeofs::metad {
namespace {

Status outside() { return Status(Errc::stale, "that is outside of the export"); }
Status read_only() { return Status(Errc::rofs, "the export is read-only"); }
Status behind_fence() { return Status(Errc::rofs, "the volume is read-only: synceronly"); }

void map_acl(std::string_view name,
             Bytes* value,
             const std::function<uint32_t(uint32_t, bool)>& to) {
    std::optional<Acl> acl = is_acl_name(name) ? Acl::parse(*value) : std::nullopt;
    if (!acl) return;
    acl->map_ids(to);
    *value = acl->bytes();
}

// An owner that is not of the range stays what it is, and is refused: chown does not squash.
uint32_t shifted(const wire::IdMap& ids, uint32_t id) {
    return wire::is_mapped(ids, id) ? wire::in_cluster(ids, id, false) : id;
}

// A chunkd takes no setuid bit away, and knows no flags. So nobody may write what would run as
// somebody whom he cannot be.
bool is_out_of_reach(const std::optional<wire::AttrT>& file, const wire::IdMap& ids) {
    if (!file || !S_ISREG(file->mode)) return false;
    const uint32_t set_ids = file->mode & ~without_set_id(file->mode, true);
    return (file->flags & (InodeFlags::kImmutable | InodeFlags::kCapability)) != 0 ||
           ((set_ids & S_ISUID) != 0 && !wire::may_be(ids, file->uid, false)) ||
           ((set_ids & S_ISGID) != 0 && !wire::may_be(ids, file->gid, true));
}

bool is_management(const wire::MutationOpUnion& op) {
    if (const auto* set = op.AsSetXattr()) return set->name.starts_with(kVirtualPrefix);
    if (const auto* remove = op.AsRemoveXattr()) return remove->name.starts_with(kVirtualPrefix);
    return op.AsMakeSnapshot() || op.AsRemoveSnapshot() || op.AsRenameSnapshot() ||
           op.AsRestore() || op.AsPurge();
}

// Those that it names, beside its footprint.
std::vector<InodeId> inodes_of(const wire::MutationOpUnion& op) {
    const wire::Footprint print = wire::footprint_of(op);
    std::vector<InodeId> inodes = print.inodes;
    for (const wire::Footprint::Name& name : print.names) inodes.push_back(name.parent);
    if (const auto* make = op.AsMake(); make && make->nameless) inodes.emplace_back(make->parent);
    if (const auto* rename = op.AsRenameSnapshot()) inodes.emplace_back(rename->dir);
    return inodes;
}

}  // namespace

ExportGuard::ExportGuard(Clients& clients, SessionId session)
    : clients_(clients), session_(session) {
    if (const LiveSession* live = clients.sessions.find(session)) export_ = live->exported.get();
    if (export_) ids_ = export_->ids.get();
}

bool ExportGuard::is_fenced() const {
    return session_ && record::WriteFence::exists(leader_.records()) &&
           leader_.state.mirror().holder != session_.value;
}

void ExportGuard::count(Errc answer) const {
    if (answer == Errc::rofs && is_fenced()) ++clients_.refused_writes;
}

// An inode that is not there yet may be made outside while the request waits: it does not pass.
Status ExportGuard::check_inside(InodeId ino, uint64_t view) {
    if (!export_ || made_.contains(ino)) return {};
    const InodeId root{export_->root};
    StateMachine& state = leader_.state;
    if (view == wire::kControlView && ino.value != wire::Control::kTrash) return {};
    if (export_->snapshot != 0 && view != export_->snapshot) return outside();
    if (view > wire::kSnapshotsView) return root == kRootInode && !ids_ ? Status() : outside();
    if (root == kRootInode) return {};
    if (wire::is_snapshot(view)) return state.was_below(ino, root, view) ? Status() : outside();
    const InodeId directory = state.directory_of(ino);
    if (!directory) return Status(view == wire::kLiveView ? Errc::noent : Errc::stale);
    // Of a file that was unlinked, and its directory with it, nobody can tell any more.
    // A new leader must believe a session that says that it has it open.
    const bool is_adrift =
        !state.directory_of(directory) &&
        (clients_.leases.has_open(session_, ino) || !clients_.sessions.at(session_).known);
    return is_adrift || state.is_below(ino, root, &inside_) ? Status() : outside();
}

bool ExportGuard::may(InodeId ino, uint64_t view, uint32_t wanted) const {
    wire::QueryT query;
    query.view = view;
    query.caller = std::make_unique<wire::CallerT>();
    query.caller->ids = std::make_unique<wire::IdMap>(*ids_);
    wire::GetAttrT op;
    op.ino = ino.value;
    op.wanted = wanted;
    query.op.Set(op);
    return static_cast<Errc>(leader_.state.query(query).errc) != Errc::acces;
}

// A client reads a file to run it, and to change a part of it.
Status ExportGuard::check_data(InodeId ino, bool writes, uint64_t view) {
    if (writes && is_fenced()) return behind_fence();
    if (!export_) return {};
    LFS_TRY(check_inside(ino, view));
    if (writes && export_->read_only) return read_only();
    if (!ids_) return {};
    if (writes && is_out_of_reach(leader_.state.inode(ino), *ids_)) return Status(Errc::perm);
    const bool is_allowed = may(ino, view, kMayWrite) ||
                            (!writes && (may(ino, view, kMayRead) || may(ino, view, kMayExecute)));
    return is_allowed ? Status() : Status(Errc::acces);
}

// An inode that is not there may be in its log of names. Any other could be made outside.
bool ExportGuard::may_declare(InodeId ino, bool writes) {
    if (writes && is_fenced()) return false;
    if (!export_) return true;
    if (!leader_.state.directory_of(ino))
        return !export_->read_only && leader_.state.may_make(session_, ino);
    return check_data(ino, writes).is_ok();
}

Status ExportGuard::check(const wire::QueryT& query) {
    if (!export_ || query.op.AsGetNodes() || query.op.AsGetTreeJobs()) return {};
    const InodeId subject = wire::subject_of(query.op);
    if (const auto* room = query.op.AsStatFs())
        return room->ino == 0 ? Status() : check_inside(InodeId{room->ino});
    if (query.op.AsGetLayout()) return check_data(subject, false, query.view);
    if (const auto* path = query.op.AsGetPath())
        LFS_TRY(check_inside(path->below == 0 ? kRootInode : InodeId{path->below}));
    const auto* lookup = query.op.AsLookup();
    if (lookup && lookup->name == ".." && subject.value == export_->root && subject != kRootInode)
        return outside();
    return check_inside(subject, query.view);
}

Status ExportGuard::check(const wire::MutationOpUnion& op) {
    if (session_ && (op.AsSetWriteFence() || op.AsTreeBatch())) return Status(Errc::perm);
    if (!op.AsMirrorStep() && is_fenced()) return behind_fence();
    if (!export_) return {};
    if (export_->read_only) return read_only();
    if (export_->no_manage && is_management(op))
        return Status(Errc::perm, "the key allows file access, but no management");
    if (op.AsRestore() || op.AsPurge()) return check_inside({}, wire::kTrashedView);
    if (const auto* clone = op.AsClone()) {
        LFS_TRY(check_inside(InodeId{clone->from}, clone->snapshot));
        LFS_TRY(check_data(InodeId{clone->to}, true));
    }
    if (const auto* job = op.AsStartTreeJob()) {
        LFS_TRY(check_inside(InodeId{job->top}, job->snapshot));
        if (job->parent != 0) LFS_TRY(check_inside(InodeId{job->parent}));
    }
    if (const auto* touch = op.AsTouch()) {
        for (const wire::Touched& one : touch->inodes) {
            const Status inside = check_inside(InodeId{one.ino()});
            if (inside.code() == Errc::stale) return inside;
        }
    }
    for (InodeId ino : inodes_of(op)) LFS_TRY(check_inside(ino));
    return {};
}

// A Make with a number that is not new fails, and ends the batch.
void ExportGuard::check(wire::BatchT* batch) {
    if (!export_) return;
    for (const auto& logged : batch->ops) {
        if (logged->refused == 0) logged->refused = static_cast<uint16_t>(check(logged->op).code());
        if (logged->op.AsMake()) made_.emplace(logged->ino);
    }
}

// --- ids

// The field `ids` is the leader's alone, with an export or without.
void ExportGuard::take_in(std::unique_ptr<wire::CallerT>& caller) const {
    if (caller) caller->ids.reset();
    if (!ids_) return;
    if (!caller) caller = std::make_unique<wire::CallerT>();
    caller->ids = std::make_unique<wire::IdMap>(*ids_);
    caller->uid = wire::in_cluster(*ids_, caller->uid, false);
    caller->gid = wire::in_cluster(*ids_, caller->gid, true);
    for (uint32_t& group : caller->groups) group = wire::in_cluster(*ids_, group, true);
}

std::unique_ptr<wire::JobClientT> ExportGuard::job_client() const {
    const LiveSession* live = clients_.sessions.find(session_);
    if (!live || !live->peer) return nullptr;
    auto client = std::make_unique<wire::JobClientT>();
    client->credential = live->credential;
    client->root = export_ ? export_->root : kRootInode.value;
    client->address = live->peer->address();
    const Hello& hello = live->peer->hello();
    client->is_admin = hello.login.is_set() && hello.role == Role::admin;
    return client;
}

void ExportGuard::take_in(wire::MutationOpUnion& op) const {
    if (auto* job = op.AsStartTreeJob()) job->client = job_client();
    if (auto* job = op.AsCancelTreeJob()) job->client = job_client();
    if (auto* closed = op.AsClosed(); closed && export_) {
        // A file that was moved out of the export must not cost the others their records.
        std::erase_if(closed->files, [this](const wire::ClosedFile& file) {
            return !ExportGuard(clients_, session_).check_inside(InodeId{file.ino()}).is_ok();
        });
        for (wire::ClosedFile& file : closed->files) {
            if (ids_ && file.uid() != UINT32_MAX)
                file = {file.ino(), wire::in_cluster(*ids_, file.uid(), false)};
        }
    }
    if (!hides_ids()) return;
    wire::SetAttrT* attrs = op.AsSetAttr();
    if (const auto* write = op.AsWriteInline()) attrs = write->attrs.get();
    if (const auto* commit = op.AsCommitWrite()) attrs = commit->attrs.get();
    if (const auto* job = op.AsStartTreeJob()) attrs = job->owner.get();
    if (attrs) attrs->uid = shifted(*ids_, attrs->uid), attrs->gid = shifted(*ids_, attrs->gid);
    if (auto* set = op.AsSetXattr()) {
        map_acl(set->name, &set->value, [this](uint32_t id, bool is_group) {
            return wire::in_cluster(*ids_, id, is_group);
        });
    }
}

void ExportGuard::take_in(wire::MutationT* mutation) const {
    take_in(mutation->caller);
    take_in(mutation->op);
    if (!mutation->batch) return;
    for (const auto& logged : mutation->batch->ops) {
        take_in(logged->caller);
        take_in(logged->op);
    }
}

void ExportGuard::take_in(wire::QueryT* query) const {
    take_in(query->caller);
    if (auto* jobs = query->op.AsGetTreeJobs()) jobs->client = job_client();
}

void ExportGuard::take_in_shown(wire::AttrT* shown) const {
    if (!ids_) return;
    const wire::AttrT stored = leader_.state.inode(InodeId{shown->ino}).value_or(wire::AttrT());
    const bool is_own = wire::may_be(*ids_, stored.uid, false);
    const auto take = [&](uint32_t id, uint32_t old, bool is_group) {
        return is_own && wire::is_mapped(*ids_, id) ? wire::in_cluster(*ids_, id, is_group) : old;
    };
    shown->uid = take(shown->uid, stored.uid, false);
    shown->gid = take(shown->gid, stored.gid, true);
    shown->mode = is_own ? (stored.mode & S_IFMT) | (shown->mode & 07777) : stored.mode;
    if (!wire::may_be(*ids_, shown->gid, true)) shown->mode &= ~uint32_t{S_ISGID};
}

void ExportGuard::give_out(wire::MetaReplyT* reply) const {
    if (!hides_ids()) return;
    const auto back = [this](const std::unique_ptr<wire::AttrT>& attr) {
        if (!attr) return;
        attr->uid = wire::at_client(*ids_, attr->uid, false);
        attr->gid = wire::at_client(*ids_, attr->gid, true);
    };
    back(reply->attr);
    for (const auto& attr : reply->changed) back(attr);
    for (const auto& entry : reply->entries) back(entry->attr);
    for (const auto& outcome : reply->outcomes) give_out(outcome.get());
}

void ExportGuard::give_out_xattr(std::string_view name, uint32_t mode, Bytes* value) const {
    if (const auto acl = name == kAclName ? Acl::parse(*value) : std::nullopt)
        *value = acl->with_mode(mode).bytes();
    if (!hides_ids()) return;
    map_acl(name, value, [this](uint32_t id, bool is_group) {
        return wire::at_client(*ids_, id, is_group);
    });
}

void ExportGuard::add_xattrs(wire::MetaReplyT* reply) const {
    size_t room = kMaxBodyBytes / 8;
    const auto add = [&](const std::unique_ptr<wire::AttrT>& attr) {
        if (!attr || attr->mode == 0 || attr->view >= wire::kSnapshotsView || !attr->xattrs.empty())
            return;
        XattrSet set = leader_.state.xattrs(InodeId{attr->ino}, attr->view);
        // Everybody may read ACLs. The other attributes need GetXattr's permission check (I27).
        if (ids_) set = set.only_acls();
        for (const std::string_view name : {kAclName, kDefaultAclName}) {
            const std::optional<View> stored = hides_ids() ? set.find(name) : std::nullopt;
            if (!stored) continue;
            Bytes acl(stored->begin(), stored->end());
            give_out_xattr(name, attr->mode, &acl);
            set = set.with(name, View(acl));
        }
        if (set.encoded().size() > room) return;
        room -= set.encoded().size();
        attr->xattrs = set.encoded();
    };
    add(reply->attr);
    for (const auto& attr : reply->changed) add(attr);
    for (const auto& entry : reply->entries) {
        if (!entry->details) add(entry->attr);  // the others are not cached
    }
}

void dress(Clients& clients, SessionId id, wire::MetaReplyT* reply) {
    const LiveSession* session = clients.sessions.active(id);
    if (!session) return;
    const ExportGuard guard(clients, id);
    guard.add_xattrs(reply);
    guard.give_out(reply);
    clients.leader.passes.seal(session->credential, session->writer, reply);
}

}  // namespace lumeofs::metad
