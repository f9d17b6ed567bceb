// SPDX-License-Identifier: Apache-2.0
#include "client/ops/attributes.h"

#include <utility>

#include "client/inode/admission.h"
#include "common/base/planted_bug.h"
#include "common/wire/permission_lease.h"

namespace lumeofs::client {
namespace {

// Nothing changes in a snapshot. Its own name is not lent, so each path sees when it is removed.
constexpr Nanos kSnapshotLent = kSecond;

// Neither set-id bits nor other rules of the leader's have a say.
bool is_plain(const Attr& was, const SetAttrs& attrs) {
    constexpr uint32_t kRules = InodeFlags::kProtected | InodeFlags::kCapability;
    // A leader that sends no ACLs would show others the ACL without our buffered mode.
    if ((was.flags & InodeFlags::kAcl) != 0 && !was.xattrs.find(kAclName)) return false;
    return (was.flags & kRules) == 0 && ((was.mode | attrs.mode.value_or(0)) & 06000) == 0 &&
           !attrs.size && !attrs.flags && !attrs.atime_now && !attrs.mtime_now;
}

bool sets_permissions(const SetAttrs& attrs) { return attrs.mode || attrs.uid || attrs.gid; }

SetAttrs with_present(SetAttrs attrs, FileTime now) {
    if (std::exchange(attrs.atime_now, false)) attrs.atime = now;
    if (std::exchange(attrs.mtime_now, false)) attrs.mtime = now;
    return attrs;
}

void add_gathered(SetAttrs& gathered, const SetAttrs& attrs) {
    if (attrs.mode) gathered.mode = *attrs.mode & 07777;
    if (attrs.uid) gathered.uid = attrs.uid;
    if (attrs.gid) gathered.gid = attrs.gid;
    if (attrs.atime) gathered.atime = attrs.atime;
    if (attrs.mtime) gathered.mtime = attrs.mtime;
}

// The commit of earlier writes sets the mtime and what was gathered, and clears set-id bits.
bool must_follow_data(const Inode& inode, const SetAttrs& attrs) {
    if (!inode.dirty()) return false;
    const Held* held = inode.held.get();
    if (held == nullptr || !held->attr_known || attrs.mtime || !is_plain(held->attr, attrs))
        return true;
    const bool only_mode = !attrs.uid && !attrs.gid && !attrs.atime;
    return only_mode ? sets_permissions(held->gathered) : held->gathered != SetAttrs{};
}

}  // namespace

std::optional<Attr> Attributes::known(const Caller& caller, InodeId ino) const {
    const InodePtr inode = inodes_.find(ino);
    if (inode && leases_.knows_attr(*inode)) return inode->shown();
    if ((inode && inode->lease.releasing()) || !names_.counts(caller)) return std::nullopt;
    std::optional<Attr> attr = names_.attr(ino);
    if (attr) attr = inodes_.overlaid(*attr);
    return attr;
}

std::optional<Attr> Attributes::permissions(const Caller& caller, InodeId dir) const {
    // With a read lease again, one request brings attributes that the kernel may keep.
    if (ViewNumbers::is_view(dir) || names_.cache().has(dir)) return std::nullopt;
    std::optional<Attr> attr = names_.attr(wire::permission_lease_of(dir));
    if (!attr || !names_.counts(caller) || names_.kernel().is_gated(dir)) return std::nullopt;
    attr->ino = dir;
    return attr;
}

bool Attributes::lacks_flag(const Caller& caller, InodeId ino, uint32_t flag) const {
    const InodePtr inode = inodes_.find(ino);
    if (inode && inode->lease.partial() && inode->lease.may_write() && meta_.lease_valid() &&
        inode->held->attr_known)
        return (inode->held->attr.flags & flag) == 0;
    const std::optional<Attr> attr = known(caller, ino);
    return attr && (attr->flags & flag) == 0;
}

// An open inode changes without the kernel's doing (write-behind, the data lease): it is lent
// only while it is leased for reading.
Attr Attributes::lent(const Caller& caller, Attr attr) {
    atimes_.lay_over(&attr);
    const InodePtr inode = inodes_.find(attr.ino);
    const bool stable =
        !inode || (inode->lease.mode() == wire::LeaseMode::read && !inode->busy() &&
                   !inode->opens.is_registered_writer() && !inode->opens.has_request());
    attr.attr_time = stable ? names_.lend_attr(caller, attr) : 0;
    if (meta_.views.is_in_snapshot(attr.ino)) attr.attr_time = kSnapshotLent;
    return attr;
}

Attr Attributes::lent(const Caller& caller, Attr attr, InodeId parent, const std::string& name) {
    attr = lent(caller, std::move(attr));
    attr.name_time = name_time(caller, parent, name, attr.ino);
    return attr;
}

// The kernel checks the permissions of a new file before its open returns. No other mount changes
// or writes the file without recalling our read lease, and the kernel knows what its own writes
// change, except for set-ID bits. Where the name is not lent, a removal must not begin to wait.
Attr Attributes::lent_at_create(const Caller& caller,
                                Attr attr,
                                InodeId parent,
                                const std::string& name) {
    attr = lent(caller, std::move(attr), parent, name);
    const InodePtr inode = inodes_.find(attr.ino);
    const bool is_new = inode && inode->opens.is_new() && inode->opens.handles() == 1;
    if (is_new && attr.attr_time == 0 && attr.name_time > 0 && (attr.mode & 06000) == 0)
        attr.attr_time = names_.lend_attr(caller, attr, KernelView::kTimeOfNewFile);
    return attr;
}

Nanos Attributes::name_time(const Caller& caller,
                            InodeId parent,
                            const std::string& name,
                            InodeId child) {
    if (meta_.views.is_in_snapshot(parent)) return kSnapshotLent;
    return names_.lend_name(caller, parent, name, child);
}

Result<Attr> Attributes::answered(const Caller& caller, const MetaAnswer& answer) {
    LFS_ASSIGN(Attr attr, attr_of(answer));
    inodes_.learn(answer.reply);
    return lent(caller, inodes_.overlaid(std::move(attr)));
}

Result<Attr> Attributes::answered(const Caller& caller,
                                  const MetaAnswer& answer,
                                  InodeId parent,
                                  const std::string& name) {
    LFS_ASSIGN(Attr attr, answered(caller, answer));
    attr.name_time = name_time(caller, parent, name, attr.ino);
    return attr;
}

void Attributes::getattr(const Caller& caller, InodeId ino, Done<Attr> done) {
    const InodePtr inode = inodes_.find(ino);
    if (const auto attr = known(caller, ino)) return done(lent(caller, *attr));
    if (inode && inode->lease.releasing()) {
        inode->lease.reader_queued([=, this] { getattr(caller, ino, done); });
        return names_.log().hurry(names_.log().position_of(ino));
    }
    names_.getattr(caller, ino, [this, caller, done = std::move(done)](const MetaAnswer& answer) {
        done(answered(caller, answer));
    });
}

void Attributes::was_read(InodeId ino) {
    if (ViewNumbers::is_view(ino)) return;
    if (const auto attr = known({}, ino)) return atimes_.read(*attr);
    if (const InodePtr inode = inodes_.find(ino)) atimes_.read(inode->shown());
}

void Attributes::setattr(const Caller& caller,
                         InodeId ino,
                         const SetAttrs& attrs,
                         Done<Attr> done) {
    if (attrs.size && *attrs.size > kFileSizeLimit) return done(Errc::fbig);
    if (attrs.atime || attrs.atime_now) atimes_.forget(ino);
    if (attrs.size || attrs.mtime_now) {
        const bool wholly = attrs.size.value_or(0) == 0;
        done = [=, this, before = inodes_.losses().counts(), done = std::move(done)](
                   const Result<Attr>& attr) {
            Losses& losses = inodes_.losses();
            if (attr) losses.rewritten(ino, wholly);
            if (attr && wholly) losses.discarded(ino, before);
            done(attr);
        };
    }
    // A truncation by the crashed client also ends marks and fences.
    if (meta_.recorder().is_inherited(caller.request)) {
        const auto answered = [=, this](const MetaAnswer& answer) {
            answer.status.is_ok() ? getattr(caller, ino, done) : done(answer.status);
        };
        const Task retry = [=, this] { setattr(caller, ino, attrs, done); };
        if (changes_.answer_inherited(caller, Effect::attributes, retry, answered)) return;
    }
    if (attrs.size) return set_size_in_order(caller, ino, attrs, done);
    const InodePtr inode = inodes_.find(ino);
    if (!inode) return set(caller, ino, attrs, std::move(done));
    if (may_gather(caller, *inode, attrs)) {
        gather(inode, attrs);
        inodes_.losses().buffered(caller, *inodes_.handle(inode->last_writer), LossKind::appends);
        return done(inode->shown());
    }
    // A program that sets the attributes of a file that it has just written may use it again.
    if (inode->opens.lingers_until() && inode->lease.writes()) {
        done = keep_open(inode, [this, inode, done = std::move(done)](const Result<Attr>& attr) {
            if (!inode->opens.lingers_until()) advance_(inode);  // it lingers anew
            done(attr);
        });
    }
    if (inode->opens.may_be_closed()) flusher_.skip_empty_commit(inode);
    // The leader checks a change of owner against the committed size.
    if (!must_follow_data(*inode, attrs) &&
        (!inode->dirty() || changes_.quotas().may_gather(caller, *inode, attrs)))
        return set(caller, ino, attrs, std::move(done));
    if (may_join_data(caller, *inode, attrs)) return join_data(caller, inode, attrs, done);
    const auto flushed = [=, this](const Status&) {
        if (!admit(*inode, done)) return;
        set(caller, ino, attrs, done);
    };
    flusher_.flush(inode, keep_open(inode, flushed));
}

// The change could be logged, but the first commit of the file's data would undo it (A8).
bool Attributes::may_join_data(const Caller& caller,
                               const Inode& inode,
                               const SetAttrs& attrs) const {
    const Unwritten& changes = inode.unwritten;
    if (changes.mark() != PendingMark::in_force && !changes.is_all_in_log()) return false;
    if (!inode.dirty() || !inode.lease.writes() || !leases_.knows_attr(inode) ||
        inode.lease.is_exclusive() || inode.lease.has_waiters() ||
        inodes_.losses().is_marked(inode.ino))
        return false;
    return is_plain(inode.held->attr, with_present(attrs, {})) &&
           changes_.would_log(caller, to_wire(inode.ino, attrs)) &&
           changes_.quotas().may_gather(caller, inode, attrs);
}

void Attributes::join_data(const Caller& caller,
                           const InodePtr& inode,
                           const SetAttrs& attrs,
                           const Done<Attr>& done) {
    const SetAttrs plain = with_present(attrs, FileTime::of(meta_.cluster_now()));
    if (inode->unwritten.is_all_in_log()) {
        names_.log().rest_on(inode->ino);
        return set(caller, inode->ino, plain, [=](const Result<Attr>& attr) {
            if (!attr || !inode->held || !inode->unwritten.is_all_in_log()) return done(attr);
            add_gathered(inode->held->gathered, plain);  // shown until the commit is answered
            done(inode->shown());
        });
    }
    // It can be lost only with the data, whose exposure therefore stands for both.
    gather(inode, plain);
    done(inode->shown());
}

SetAttrs Attributes::without_same_size(const Caller& caller,
                                       InodeId ino,
                                       const SetAttrs& attrs) const {
    const InodePtr inode = attrs.size && !attrs.data_pending ? inodes_.find(ino) : nullptr;
    if (!inode || !inode->held || inode->held->size != *attrs.size ||
        inode->held->reserves_tail() || (inode->held->attr.flags & InodeFlags::kReservesTail) != 0)
        return attrs;
    SetAttrs times = attrs;
    times.size.reset();
    times.mtime_now |= !times.mtime;
    return may_join_data(caller, *inode, times) ? times : attrs;
}

// It follows the files that were closed before it, and the name log (A4).
void Attributes::set_size_in_order(const Caller& caller,
                                   InodeId ino,
                                   const SetAttrs& attrs,
                                   const Done<Attr>& done) {
    Losses& losses = inodes_.losses();
    const auto go_on = [=, this, &losses, inode = inodes_.find(ino), before = losses.counts()] {
        if (Status data = losses.check_data_since(before); !data.is_ok()) return done(data);
        changes_.acks().after_log([=, this, &losses] {
            if (Status log = losses.check_names_since(before); !log.is_ok()) return done(log);
            const StatusDone admitted = [=, this](const Status& may) {
                if (inode && inode->is_lost() && inode->opens.handles() > 0)
                    return done(Status(Errc::io, "earlier changes were lost"));
                may.is_ok() ? set_size(caller, ino, attrs, done) : done(may);
            };
            const std::optional<Attr> attr = known(caller, ino);
            attr&&* attrs.size >= attr->size ? admitted({})
                                             : changes_.admit_truncation(caller, ino, admitted);
        });
    };
    if (!changes_.acks().wait_for_closed_data({}, go_on)) go_on();
}

void Attributes::set_size(const Caller& caller,
                          InodeId ino,
                          const SetAttrs& attrs,
                          Done<Attr> done) {
    const InodePtr inode = inodes_.find(ino);
    // Under the lease even if it must be taken: a write that takes it meanwhile would count on the
    // size and the layout of before.
    if (inode && (inode->lease.writes() || inode->lease.forgotten() || inode->opens.wanted()))
        return resize(caller, inode, attrs, std::move(done));
    inodes_.begin_cut(ino);
    set(caller, ino, attrs, [this, ino, done = std::move(done)](const auto& attr) {
        done(attr);
        inodes_.end_cut(ino);
    });
}

// Attributes that are set while a new file is written go with its data, in one commit: tar and cp
// -p set mode, owner and times of each file before they close it. Nobody else sees the file without
// taking our write lease, and so that commit, first. Mode and owner only as long as nothing of the
// data is committed: a reader of bytes sees the mode that was set before they were written, even if
// this client dies.
bool Attributes::may_gather(const Caller& caller, const Inode& inode, const SetAttrs& attrs) const {
    const bool ours = leases_.may_write_now(inode) && !inode.lease.shared();
    const bool is_written = inodes_.handle(inode.last_writer) && !inode.opens.may_be_closed();
    if (!ours || !is_written || caller.check || caller.is_kernel_thread || !inode.held->attr_known)
        return false;
    if (meta_.recorder().lacks_records()) return false;
    if (!inode.opens.is_new() && !changes_.acks().allowed().sole_writer) return false;
    if (sets_permissions(attrs) && (inode.held->attr.size > 0 || inode.unwritten.committing()))
        return false;
    return is_plain(inode.held->attr, attrs) && changes_.quotas().may_gather(caller, inode, attrs);
}

void Attributes::gather(const InodePtr& inode, const SetAttrs& attrs) {
    changes_.quotas().charge_gathered(*inode, attrs);
    add_gathered(inode->held->gathered, attrs);
    inode->held->changed(meta_.cluster_now());
    inode->unwritten.touch();
    flusher_.account(inode);
}

void Attributes::set(const Caller& caller, InodeId ino, const SetAttrs& attrs, Done<Attr> done) {
    const bool cuts = attrs.size.has_value();
    // A new mtime would clear the mark of a file whose loss nobody has heard of (A2).
    if (attrs.mtime || attrs.mtime_now) {
        if (Status lost = inodes_.losses().tell_open(ino); !lost.is_ok()) return done(lost);
    }
    auto void_data = [this, ino, cuts] {
        const InodePtr inode = inodes_.find(ino);
        if (inode && cuts && !inode->dirty()) inode->void_data();
    };
    void_data();
    if (attrs.flags) names_.kernel().forget_attr(ino);
    if (const InodePtr inode = inodes_.find(ino); inode && inode->held) {
        inode->held->requested = attrs;
        meta_.recorder().file_changed(inode);
    }
    changes_.carry_out(
        caller,
        to_wire(ino, attrs),
        [this, ino, cuts, void_data, done = std::move(done)](const MetaAnswer& answer) {
            const Result<Attr> attr = attr_of(answer);
            if (!attr.is_ok()) return done(attr.status());
            void_data();
            inodes_.learn(answer.reply);
            const InodePtr inode = inodes_.find(ino);
            if (inode && cuts && inode->held) inode->held->cut_inline();
            if (inode && inode->lease.held()) inode->held->requested = {};
            if (inode) meta_.recorder().file_changed(inode);
            // A commit of its data may have overtaken the answer.
            const bool newer = inode && !cuts && leases_.knows_attr(*inode);
            done(newer ? inode->shown() : inodes_.overlaid(*attr));
        });
}

// A change of size of a file whose write lease we hold: nobody writes meanwhile, all that is dirty
// is committed first (also beyond the new end: the change may be refused), and the layout of
// before is void [6, 8]. The leader refuses it if the lease has gone to others meanwhile: the size
// was meant for the file as it was.
void Attributes::resize(const Caller& caller,
                        const InodePtr& inode,
                        const SetAttrs& attrs,
                        Done<Attr> done) {
    leases_.need_alone(inode, done, [=, this](const Status&, const Task& end) {
        auto finish = [end, done](Result<Attr> attr) {
            end();
            done(std::move(attr));
        };
        auto on_answer = [=, this](const MetaAnswer& answer) {
            inode->lease.resize_answered();
            if (answer.status.code() == Errc::recall && !inode->is_lost()) {  // it has forgotten it
                inode->lease.leader_forgot();
                resize(caller, inode, attrs, done);
                return end();
            }
            Result<Attr> attr = attr_of(answer);
            if (attr.is_ok() && inode->held) {
                inode->void_data();
                inode->learn(*answer.reply.attr);
                inode->held->resized(answer.reply);
                if (attrs.data_pending && !planted_bug("client.rewrite_unmarked"))
                    inode->unwritten.keep_mark();
                attr = inode->shown();
            }
            finish(std::move(attr));
        };
        wire::SetAttrT op = to_wire(inode->ino, attrs);
        op.leased = true;
        inode->lease.resize_sent();
        names_.change_leased(caller, std::move(op), on_answer);
    });
}

void Attributes::statfs(const Caller& caller,
                        InodeId ino,
                        Done<StatFs> done,
                        uint64_t wanted_bytes) {
    wire::StatFsT op;
    op.growth = wanted_bytes;
    op.ino = ino.value;
    if (const std::optional<Seen> seen = meta_.views.find(ino)) op.ino = seen->via.value;
    meta_.query(caller, op, [done = std::move(done)](const MetaAnswer& answer) {
        if (!answer.status.is_ok()) return done(answer.status);
        if (!answer.reply.statfs) return done(Errc::corrupt);
        const wire::StatFsInfoT& info = *answer.reply.statfs;
        done(StatFs{info.total_bytes,
                    info.free_bytes,
                    info.files,
                    info.chunks,
                    info.files_max,
                    info.trash_bytes});
    });
}

void Attributes::check_open(const Caller& caller, InodeId ino, uint32_t flags, StatusDone done) {
    constexpr uint32_t kWanted[] = {4, 2, 6, 6};  // as access(2) has them, by O_ACCMODE
    wire::GetAttrT op;
    op.ino = ino.value;
    op.wanted = kWanted[flags & OpenMode::kAccess];
    meta_.query(caller, op, [done](const MetaAnswer& answer) { done(answer.status); });
}

}  // namespace lumeofs::client
