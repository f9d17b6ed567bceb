// SPDX-License-Identifier: Apache-2.0
#include "fuse/serving/request.h"

#include <fcntl.h>
#include <sys/statvfs.h>

#include "client/mount.h"
#include "common/base/log.h"
#include "fuse/callers/callers.h"
#include "fuse/callers/file_user_lookup.h"
#include "fuse/callers/group_lookup.h"
#include "fuse/kernel/open_reply.h"
#include "fuse/serving/control_channel.h"
#include "fuse/serving/session.h"

namespace lumeofs::fusefs {

namespace {

constexpr uid_t kNoUid = static_cast<uid_t>(-1);  // FUSE_INVALID_UIDGID
constexpr uid_t kNobody = 65'534;

struct Users {
    FileUser acting;
    uid_t author;
};

// That of a reader matters only after a loss (L3).
bool needs_author(Session& session) {
    const client::Losses& losses = session.vfs().parts().losses();
    return session.raw().has_author || (session.raw().opens && losses.has(client::LossKind::fence));
}

// An export may begin to squash later. An unknown caller then counts as root, whom it confines.
// With id mapping, a creation names the mapped user, but its author is that of the other requests.
Users users_of(Session& session, const fuse_ctx& context) {
    const bool is_named = context.uid != kNoUid;
    if (is_named && !session.maps_ids()) return {{context.uid, context.gid}, context.uid};
    const wire::ExportT* exported = session.vfs().exported();
    const bool squashes = exported != nullptr && exported->ids;
    const FileUser unknown = squashes ? FileUser{0, 0} : FileUser{kNobody, kNobody};
    const RawFacts& facts = session.raw();
    const bool is_in_view = client::ViewNumbers::is_view(session.inode(facts.node));
    const bool matters =
        !is_named && (squashes || facts.depends_on_user || (is_in_view && !facts.is_repeatable));
    static FileUserLookup users;
    const auto real = matters || needs_author(session) ? users.of(context.pid) : std::nullopt;
    const uid_t author = real ? real->uid : kNobody;
    if (is_named) return {{context.uid, context.gid}, author};
    return {matters ? real.value_or(unknown) : FileUser{kNobody, kNoUid}, author};
}

std::unique_ptr<Operation> begin_watching(Session& session,
                                          const char* kind,
                                          uid_t uid,
                                          pid_t thread) {
    static_assert(kNoUid == wire::kUnknownUid);
    auto op = std::make_unique<Operation>(Operation{kind, uid, thread});
    op->inode = session.inode(session.raw().node).value;
    op->other_inode = session.inode(session.raw().other_node).value;
    op->read_arguments(session.dispatched());
    session.control()->activity().begin(op.get());
    return op;
}

}  // namespace

Request::Request(Session& session, fuse_req_t req, const char* name)
    : session_(session), req_(req), name_(name), facts_(session.raw()) {
    const fuse_ctx* context = fuse_req_ctx(req);
    const auto [user, author] = users_of(session, *context);
    caller_.uid = local_uid_ = user.uid;
    caller_.gid = user.gid;
    caller_.has_exact_ids = context->uid != kNoUid;
    // With id mapping, one thread's requests name different users.
    caller_.pid = caller_id(context->pid, session.maps_ids() ? 0 : user.uid);
    caller_.author.uid = author;
    if (GroupLookup* groups = needs_author(session) ? session.groups() : nullptr) {
        const std::optional<uint64_t> group = groups->known(caller_.pid);
        caller_.author.group = group.value_or(0);
        lacks_group_ = !group;
    }
    caller_.has_fsetid = facts_.has_fsetid;
    caller_.umask = context->umask;
    caller_.has_group = has_group;
    caller_.lacks_fsetid = lacks_fsetid;
    caller_.request = facts_.id;
    if (facts_.has_author || facts_.effect == RawFacts::Effect::flushes)
        caller_.is_kernel_thread = is_kernel_thread(caller_.pid);
    caller_.op = session.vfs().new_op();
    caller_ = session.vfs().as_exported(std::move(caller_));
    if (ControlChannel* control = session.control(); control && control->activity().is_on())
        watched_ = begin_watching(session, name, context->uid, caller_.pid);
}

void Request::hide_from_activity() { watched_.reset(); }

Request::~Request() {
    if (req_ && !session_.stopping())
        LFS_LOG(error, "{}: the request was dropped without an answer", name_);
    if (req_) error(Status(Errc::io));
    if (facts_.id != 0 && !session_.stopping())
        session_.vfs().parts().meta().recorder().request_answered(facts_.id);
}

fuse_req_t Request::take() {
    LFS_ASSERT(req_ != nullptr);
    if (watched_ && session_.control()) session_.control()->activity().end(std::move(*watched_));
    session_.record(*this);
    session_.answering(req_);
    return std::exchange(req_, nullptr);
}

// Inside the read(2) of a fanotify listener, the kernel opens the file of an event, which may be
// gone by now. An error would fail that call, and scanners exit then. So it gets handle 0, which no
// file has. False: the open is known to be another call's.
bool Request::answers_listener() {
    if (!call) {
        const RequestPtr self = shared_from_this();
        session_.with_call(self, [self] { self->error(Status(Errc::stale)); });
        return true;
    }
    if (!is_reading(*call)) return false;
    fuse_file_info info = {};
    info.direct_io = info.keep_cache = info.noflush = 1;
    reply_open(take(), info);
    return true;
}

void Request::error(const Status& status) {
    if (status.code() == Errc::stale && facts_.opens && answers_listener()) return;
    if (is_internal(status.code())) {
        LFS_LOG(error, "{}: internal error came to the edge: {}", name_, status.to_string());
    }
    if (status.code() == Errc::stale) session_.stale_retries().failed(caller_.pid);
    const bool is_abandoned = status.code() == Errc::intr && fuse_req_interrupted(req_) == 0;
    // A call that the end of the mount overtakes fails as the later ones do.
    const bool has_ended = status.code() == Errc::canceled && session_.stopping();
    const int number =
        has_ended ? ENOTCONN : to_errno(is_abandoned ? facts_.if_abandoned : status.code());
    if (watched_) watched_->error = number;
    fuse_reply_err(take(), number);
}

void Request::none() { fuse_reply_none(take()); }

void Request::entry(const client::Attr& attr, const Place& place) {
    if (watched_) watched_->other_inode = attr.ino.value;
    if (watched_ && !attr.ino) watched_->error = ENOENT;
    fuse_entry_param param = to_entry(attr);
    param.ino = session_.number(attr.ino);
    param.generation = session_.known_nodes().generation(attr.ino);
    param.attr.st_ino = session_.vfs().shown_number(attr.ino).value;
    if (KnownNodes::is_stand_in(place.parent)) param.entry_timeout = 0;  // no order finds it
    if (ChangeEvents* events = session_.events()) {
        events->before_naming(attr.ino);
        if (events->replays_at(place)) param.entry_timeout = 0;
    }
    if (fuse_reply_entry(take(), &param) == 0) session_.named(attr, place);
}

void Request::stand_in(const client::Attr& attr, const Place& place) {
    KnownNodes& known = session_.known_nodes();
    fuse_entry_param param = to_entry(attr);
    param.attr.st_ino = session_.vfs().shown_number(attr.ino).value;
    param.attr_timeout = param.entry_timeout = 0;
    param.ino = known.add_stand_in(attr.ino, place).value;
    if (fuse_reply_entry(take(), &param) != 0) known.forget(InodeId{param.ino}, 1);
}

void Request::trial_entry(uint64_t node) {
    fuse_entry_param param = {};
    param.ino = param.attr.st_ino = node;
    param.attr.st_mode = S_IFIFO;
    param.attr.st_nlink = 1;
    param.entry_timeout = to_seconds(kMinute);
    fuse_reply_entry(take(), &param);
}

void Request::attr(const client::Attr& attr) {
    session_.known_nodes().seen(attr);
    if (ChangeEvents* events = session_.events()) events->attributes_sent(attr);
    client::Attr shown = attr;
    shown.ino = session_.vfs().shown_number(attr.ino);
    if (facts_.statx) return bytes(statx_reply(shown));
    const struct stat st = to_stat(shown);
    fuse_reply_attr(take(), &st, to_seconds(attr.attr_time));
}

namespace {

void fill_info(Session& session, const client::Opened& opened, fuse_file_info* info) {
    // The size of a generated file is unknown to the kernel, so it can never be mapped.
    const auto seen = session.vfs().parts().meta().views.find(opened.attr.ino);
    const bool is_generated = seen && seen->view == wire::kControlView;
    const bool may_map = (info->flags & O_ACCMODE) != O_WRONLY && !is_generated;
    info->fh = opened.handle;
    const bool direct = opened.direct_io || opened.written_past;
    info->direct_io = direct && (session.maps_direct() || !may_map) ? 1 : 0;
    if (opened.written_past && info->direct_io == 0) {
        session.vfs().reads_through_pages(opened.handle);
    }
    info->keep_cache = opened.keep_cache ? 1 : 0;
    session.sync().opened(opened.handle, static_cast<uint32_t>(info->flags));
    if (client::CrashLedger* ledger = session.ledger()) ledger->opened(opened.handle);
}

}  // namespace

// An open whose answer did not get there (the caller was interrupted) is released here: the
// kernel will not do it.
void Request::opened(const client::Opened& opened, fuse_file_info info) {
    session_.stale_retries().finished(caller_.pid);
    fill_info(session_, opened, &info);
    if (reply_open(take(), info) != 0) session_.release(opened.handle);
}

void Request::created(const client::Opened& opened, fuse_file_info info) {
    if (watched_) watched_->other_inode = opened.attr.ino.value;
    session_.stale_retries().finished(caller_.pid);
    fill_info(session_, opened, &info);
    fuse_entry_param param = to_entry(opened.attr);
    // The kernel takes a link away from what it has made without a name.
    if ((info.flags & client::OpenMode::kNameless) != 0) param.attr.st_nlink = 1;
    if (reply_create(take(), param, info) != 0) session_.release(opened.handle);
}

void Request::written(uint64_t count) {
    if (watched_) watched_->bytes_written = count;
    fuse_reply_write(take(), count);
}

void Request::bytes(View data) {
    fuse_reply_buf(take(), reinterpret_cast<const char*>(data.data()), data.size());
}

void Request::data(const client::ReadData& data, size_t requested) {
    if (watched_) watched_->bytes_read = data.size;
    session_.reply_to_read(take(), data, requested);
}

void Request::text(const std::string& text) { fuse_reply_readlink(take(), text.c_str()); }
void Request::size(size_t size) { fuse_reply_xattr(take(), size); }
void Request::offset(uint64_t offset) { fuse_reply_lseek(take(), static_cast<off_t>(offset)); }

void Request::ioctl(View data) { fuse_reply_ioctl(take(), 0, data.data(), data.size()); }

void Request::lock(const Lock& found) {
    struct flock out = {};
    out.l_type = found.type == LockType::write  ? F_WRLCK
                 : found.type == LockType::read ? F_RDLCK
                                                : F_UNLCK;
    out.l_start = static_cast<off_t>(found.from);
    out.l_len = found.to == Lock::kEnd ? 0 : static_cast<off_t>(found.to - found.from + 1);
    out.l_pid = client::is_unidentified(found.pid) ? 0 : found.pid;
    fuse_reply_lock(take(), &out);
}

void Request::statfs(const client::StatFs& info) {
    struct statvfs st = {};
    st.f_bsize = 4096;
    st.f_frsize = 4096;
    st.f_blocks = info.total_bytes / 4096;
    st.f_bfree = info.free_bytes / 4096;
    st.f_bavail = st.f_bfree;
    // Inodes are bounded by the disks of the metads only; as many as the free space could name.
    st.f_ffree = info.files_max != 0 ? info.files_max - info.files : info.free_bytes / 4096;
    st.f_favail = st.f_ffree;
    st.f_files = info.files + st.f_ffree;
    st.f_namemax = kMaxNameBytes;
    fuse_reply_statfs(take(), &st);
}

}  // namespace lumeofs::fusefs
