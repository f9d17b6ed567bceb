// SPDX-License-Identifier: Apache-2.0
#include "client/ops/open_files.h"

#include <sys/stat.h>

#include <algorithm>
#include <utility>

#include "client/base/idle_time.h"
#include "client/inode/admission.h"

namespace lumeofs::client {
namespace {

constexpr uint32_t kOpen = static_cast<uint32_t>(wire::OpenFlags::open);
constexpr uint32_t kOpenWrite = kOpen | static_cast<uint32_t>(wire::OpenFlags::write);
constexpr uint32_t kOpenExecute = static_cast<uint32_t>(wire::OpenFlags::execute);
constexpr Nanos kLinger = 100 * kMillisecond;  // with a lease: opening it again costs nothing
constexpr Nanos kGatherReleases = 5 * kMillisecond;
constexpr uint64_t kCachedSizeMax = kChunkSize;
constexpr uint64_t kSmallPagesMax = uint64_t{256} << 10;
constexpr size_t kLingeringMax = 1024;
constexpr Nanos kPauseAfterRefusedBatch = 10 * kSecond;
// In a stopped cluster a writer waits outside the queue of Opens, so that readers can pass it.
constexpr Nanos kPauseWhileStopped = 250 * kMillisecond;

bool wants_write(uint32_t flags) { return (flags & OpenMode::kAccess) != 0; }

// Pages stay only under a lease, so the next one is worth a wait. Those of a small file are not.
bool keeps_pages_after_return(const Inode& inode) {
    return (inode.lease.returning() || inode.lease.releasing()) && !inode.dirty() &&
           !inode.pages.is_covered() && inode.retained.is_current() &&
           inode.held->size > kSmallPagesMax;
}

uint32_t open_flags_of(OpenUse use) {
    return (use.writes ? kOpenWrite : kOpen) | (use.executes ? kOpenExecute : 0);
}

}  // namespace

OpenFiles::OpenFiles(Loop& loop,
                     MetaClient& meta,
                     KnownNames& names,
                     Changes& changes,
                     Flusher& flusher,
                     Inodes& inodes,
                     Leases& leases,
                     Attributes& attributes,
                     Locks& locks,
                     Pages& pages,
                     const Advance& advance)
    : loop_(loop),
      meta_(meta),
      names_(names),
      changes_(changes),
      flusher_(flusher),
      inodes_(inodes),
      leases_(leases),
      attributes_(attributes),
      locks_(locks),
      pages_(pages),
      advance_(advance),
      timer_(loop) {
    inodes_.on_evicted = [this](const InodePtr& inode) { linger(inode); };
}

void OpenFiles::open(const Caller& caller, InodeId ino, uint32_t flags, Done<Opened> done) {
    if (inodes_.wait_for_cut(ino, [=, this] { open(caller, ino, flags, done); })) return;
    // A program that empties the file does not depend on what it has lost.
    if ((flags & (OpenMode::kInternal | OpenMode::kTruncate)) == 0) {
        if (Status lost = inodes_.losses().tell_open(ino); !lost.is_ok()) return done(lost);
    }
    const uint32_t as_stored = inodes_.losses().was_open_at_loss(ino) ? OpenMode::kAsStored : 0;
    const InodePtr inode = inodes_.obtain(ino);
    if (!opens_direct(flags) && keeps_pages_after_return(*inode)) {
        inode->lease.reader_queued([=, this] { open(caller, ino, flags, done); });
        return leases_.hurry_log(*inode);
    }
    const auto known = [=, this](const Status& status) {
        if (status.code() == Errc::no_session || inode->is_lost()) {
            return open(caller, ino, flags, done);  // the next one
        }
        if (!status.is_ok()) {
            close_if_unused(inode);
            if (status.code() != Errc::unavailable) return done(status);
            loop_.after(kPauseWhileStopped, [=, this] {
                caller.waits() ? open(caller, ino, flags, done) : done(status);
            });
            return;
        }
        add_handle(inode, caller, flags, {}, done);
    };
    make_known(inode, flags | as_stored, keep_open(inode, known));
}

bool OpenFiles::may_open_ahead() const {
    return lingers_ && loop_.now() >= no_batches_until_ && inodes_.has_room_to_open_ahead();
}

void OpenFiles::open_ahead(const std::vector<InodeId>& files) {
    wire::OpenT op;
    std::vector<InodePtr> batch;
    for (const InodeId ino : files) {
        Opens& opens = batch.emplace_back(inodes_.obtain(ino))->opens;
        batch.back()->opened_ahead = true;
        opens.operation_began();
        opens.request_queued([&] {
            op.batch.emplace_back(ino.value, paged_version(*batch.back()));
        });  // runs at once
    }
    meta_.session_request(std::move(op), [this, batch](const MetaAnswer& answer) {
        if (!answer.status.is_ok()) no_batches_until_ = loop_.now() + kPauseAfterRefusedBatch;
        for (const auto& outcome : answer.reply.outcomes) {
            if (outcome->op >= batch.size() || !outcome->attr || batch[outcome->op]->is_lost())
                continue;
            const InodePtr& inode = batch[outcome->op];
            inode->opens.open_granted({}, true);
            meta_.observe_time(outcome->attr->ctime_ns);
            // The attributes would lack a change that was logged meanwhile.
            if (names_.log().position_of(inode->ino) == 0) leases_.take(inode, 0, *outcome);
        }
        for (const InodePtr& inode : batch) {
            // An earlier try may have opened a file that this one has skipped.
            if (answer.tries > 1) inode->opens.open_in_doubt();
            inode->opens.operation_ended();
            inode->opens.request_answered();
            advance_(inode);
        }
    });
}

void OpenFiles::reopen(const InodePtr& inode, const StatusDone& done) {
    const OpenUse use = inode->opens.use();
    inode->opens.request_queued([=, this] { send_reopen(inode, use, done); });
}

void OpenFiles::send_reopen(const InodePtr& inode, OpenUse use, const StatusDone& done) {
    inode->opens.open_sent(use);
    wire::OpenT op;
    op.ino = inode->ino.value;
    op.flags = open_flags_of(use);
    op.shares = true;
    const uint64_t times = inode->lease.returns();
    meta_.session_request(op, [=, this](const MetaAnswer& answer) {
        if (answer.reply.waits_for_start && !inode->is_lost()) {
            loop_.after(kPauseWhileStopped, [=, this] { send_reopen(inode, use, done); });
            return;
        }
        done(answer.status);
        if (answer.status.is_ok() && !inode->is_lost()) {
            inode->opens.open_granted(use, false);
            leases_.take(inode, times, answer.reply);
            locks_.opened(inode->ino, answer.reply);
        }
        inode->opens.request_answered();
        advance_(inode);
    });
}

// Makes sure that the leader knows of the open. Requires: the caller keeps the file open.
void OpenFiles::make_known(const InodePtr& inode, uint32_t flags, StatusDone done) {
    inode->opens.request_queued([this, inode, flags, done = std::move(done)] {
        const OpenUse use{wants_write(flags), (flags & OpenMode::kExecute) != 0};
        Opens& opens = inode->opens;
        // One that was only not yet released is opened anew if it has no lease: it may get one.
        const bool usable = opens.handles() > 0 || inode->lease.writes() ||
                            (!use.writes && inode->lease.held() && meta_.lease_valid());
        const bool is_lost = inode->is_lost();
        if (is_lost || (opens.covers(use) && usable && !inode->lacks_data())) {
            done(is_lost ? Status(Errc::no_session, "the session was ended") : ok_status());
            return opens.request_answered();
        }
        wire::OpenT op;
        op.ino = inode->ino.value;
        op.flags = open_flags_of(use);
        opens.open_sent(use);
        op.shares = true;
        const bool for_pages = !opens_direct(flags) || (flags & OpenMode::kInternal) != 0;
        if (!use.writes && for_pages) op.paged_version = paged_version(*inode);
        const uint64_t times = inode->lease.returns();
        meta_.session_request(op, [=, this, is_own = inode->dirty()](const MetaAnswer& answer) {
            if (answer.status.is_ok() && !inode->is_lost()) {
                inode->opens.open_granted(use, answer.reply.cacheable);
                inode->opens.writer_yielded(answer.reply.yields);
                leases_.take(inode, times, answer.reply);
                locks_.opened(inode->ino, answer.reply);
            }
            // A create that found the file has opened it at the leader, so it needs a Release.
            // So may an Open that was waiting for a recall when the cluster stopped.
            if (answer.status.code() == Errc::txtbsy || answer.reply.waits_for_start)
                inode->opens.open_in_doubt();
            done(answer.status.is_ok() && !is_own ? check_complete(answer.reply.attr.get(), flags)
                                                  : answer.status);
            inode->opens.request_answered();
            advance_(inode);
        });
    });
}

void OpenFiles::add_handle(const InodePtr& inode,
                           const Caller& caller,
                           uint32_t flags,
                           const MetaAnswer& created,
                           Done<Opened> done) {
    auto file = std::make_shared<Handle>();
    file->inode = inode;
    file->ino = inode->ino;
    file->flags = flags;
    file->opener = caller.pid;
    file->writer = wants_write(flags);
    if (caller.has_exact_ids) file->owner = CopyOwner{caller.uid, caller.gid, file->may_map()};
    if (!file->writer && inode->held) {  // it may be a backup
        inode->held->mtime_committed = false;
        inode->held->was_read = true;
    }
    file->author = caller.author;
    if (file->writer) names_.kernel().forget_attr(inode->ino);  // a write may change its mode
    const bool alone = inode->lease.writes() && !inode->lease.shared();
    // Each read must come here: for the atime; or as the kernel lets programs store into the pages
    // of an append-only file.
    const bool no_pages =
        attributes_.atimes().is_strict() || (inode->shown().flags & InodeFlags::kAppendOnly) != 0;
    const bool has_writer = inode->opens.has_direct_writers() ||
                            (inode->opens.has_yielding_writer() && !inode->lease.held());
    const bool written_past = no_pages || (file->writer ? file->may_map() && !alone : has_writer);
    file->cached = !opens_direct(flags) && !written_past;
    if (inode->opens.handles() == 0) inode->kernel_size.size_observed(inode->shown().size);
    inode->kernel_size.size_known(inode->shown().size);
    const HandleId id = inodes_.open_handle(file);
    inode->opens.handle_opened(file->kind());
    if (file->writer) inode->last_writer = id;
    if (created.exposed_by_opener) {
        const InodeId dir = names_.cache().leased_under(file->ino);
        inodes_.losses().logged_creation(caller, *file, dir, names_.log().position_of(file->ino));
    }
    if (created.data_pending || (file->writer && changes_.acks().reopen_new(inode, caller.pid))) {
        const bool appends = (flags & OpenMode::kAppend) != 0;
        inodes_.losses().buffered(caller, *file, appends ? LossKind::appends : LossKind::data);
    }
    auto answer = [=, this](bool keep_cache) {
        const bool is_empty = leases_.knows_attr(*inode) && inode->shown().size == 0;
        if (file->may_output() && is_empty) inode->unwritten.output_began();
        if (file->writer && !is_empty) inode->unwritten.output_ended();
        meta_.recorder().file_changed(inode);
        // Its reads may all be served by the kernel.
        constexpr uint32_t kNoReader = OpenMode::kAccess | OpenMode::kNoAtime | OpenMode::kInternal;
        if (keep_cache && (flags & kNoReader) == 0) attributes_.was_read(inode->ino);
        Opened opened;
        opened.attr = inode->shown();
        opened.handle = id;
        opened.direct_io = opens_direct(flags);
        opened.written_past = written_past;
        opened.keep_cache = keep_cache;
        done(opened);
    };
    prepare(file, caller, [=, this](const Status& status) {
        if (status.is_ok()) return pages_.opened(*file, answer);
        release(id);
        done(status);
    });
}

// O_TRUNC, and the flags of chattr(1), of which the kernel knows nothing.
void OpenFiles::prepare(const HandlePtr& file, const Caller& caller, StatusDone done) {
    // A store into a mapping cannot be refused. The lock may have gone while the open waited [56].
    if (Status may = locks_.lost().check(caller.pid); file->writer && !may.is_ok())
        return done(may);
    if ((file->flags & OpenMode::kTruncate) != 0) {
        SetAttrs cut;
        cut.size = 0;
        Caller cutter = caller;  // a member of the file's group leaves its setgid bit
        const Attr was = file->inode->shown();
        cut.kill_suid = (was.mode & (S_ISUID | S_ISGID)) != 0 && !caller.keeps_set_id();
        if ((was.mode & S_ISGID) != 0 && caller.is_member(was.gid))
            cutter.groups.push_back(was.gid);
        cut = attributes_.without_same_size(cutter, file->ino, cut);
        return attributes_.setattr(
            cutter, file->ino, cut, [done](const Result<Attr>& attr) { done(attr.status()); });
    }
    if (!file->writer) {
        const bool is_exempt = (file->flags & (OpenMode::kAsStored | OpenMode::kInternal)) != 0;
        return done(is_exempt ? Status()
                              : inodes_.losses().admit(caller, Losses::Act::read, file->ino));
    }
    const bool appends = (file->flags & OpenMode::kAppend) != 0;
    const uint32_t forbids = appends ? InodeFlags::kImmutable : InodeFlags::kProtected;
    const bool just_told =
        file->inode->opens.handles() == 1 && (file->inode->shown().flags & forbids) == 0;
    if (just_told) return done(Status());
    attributes_.getattr(caller, file->ino, [=](const Result<Attr>& attr) {
        done(attr && (attr->flags & forbids) != 0 ? Status(Errc::perm) : attr.status());
    });
}

// The data version at which an open needs no inline data, because no read is expected. 0: none.
uint64_t OpenFiles::paged_version(const Inode& inode) const {
    return pages_.has_kernel() ? inode.page_version().value_or(PageVersion()).rewrites : 0;
}

void OpenFiles::create(const Caller& caller,
                       InodeId parent,
                       const std::string& name,
                       uint32_t mode,
                       uint32_t flags,
                       Done<Opened> done) {
    done = [this, caller, parent, name, done = std::move(done)](Result<Opened> opened) {
        if (opened) opened->attr = attributes_.lent_at_create(caller, opened->attr, parent, name);
        done(std::move(opened));
    };
    wire::MakeT op;
    op.parent = parent.value;
    op.name = name;
    op.mode = S_IFREG | (mode & 07777);
    op.nameless = (flags & OpenMode::kNameless) != 0;
    op.exclusive = (flags & OpenMode::kExclusive) != 0;
    op.open_flags = wants_write(flags) ? kOpenWrite : kOpen;
    // Its lease ends in this batch of the log. A batch of its own would delay the next fsync.
    const InodePtr previous = std::exchange(last_synced_, {}).lock();
    if (previous && previous->lease.writes() && !previous->opens.wanted())
        leases_.return_lease(previous);
    inodes_.begin_create();
    changes_.carry_out(caller, std::move(op), [=, this](const MetaAnswer& answer) {
        const InodeId ino{answer.reply.attr ? answer.reply.attr->ino : 0};
        const bool in_doubt = inodes_.end_create(ino);
        if (!answer.status.is_ok()) return done(answer.status);
        if (!answer.reply.attr) return done(Errc::corrupt);
        const bool existed = answer.reply.existed;
        if (existed && !S_ISREG(answer.reply.attr->mode)) {
            // Opened by name like open(2) does it; devices and pipes are the kernel's business.
            return done(S_ISDIR(answer.reply.attr->mode) ? Errc::isdir : Errc::exist);
        }
        const uint32_t rest = existed ? flags : flags & ~OpenMode::kTruncate;
        // Our own requests about this very inode may be under way, or have been carried out once
        // more since (they are repeated like this one), and have ended the lease that the answer
        // brings: then the file is opened by the book.
        // So is a file that others have open: only an Open tells its writer of the sharing (F5).
        const bool shared =
            existed && answer.reply.lease == wire::LeaseMode::none && !answer.reply.sole_opener;
        // The stored reply to a repeated request may name a file that has been freed since.
        const bool repeated = answer.tries > 1 && answer.reply.lease == wire::LeaseMode::none;
        if (in_doubt || shared || repeated ||
            !check_complete(answer.reply.attr.get(), rest).is_ok()) {
            if (answer.exposed_by_opener) inodes_.losses().logged(caller, ino, names_.log().end());
            return open(caller, ino, rest, [=, this](Result<Opened> opened) {
                if (opened.code() != Errc::stale) return done(std::move(opened));
                const auto again = [=, this](uint32_t more) {
                    create(caller, parent, name, mode, flags | more, done);
                };
                existed ? again(0) : replace_removed(ino, flags, again, done);
            });
        }
        const InodePtr inode = inodes_.obtain(ino);
        inode->unwritten.created(answer.logged);
        inode->opens.create_granted(wants_write(flags), !existed);
        leases_.take(inode, inode->lease.returns(), answer.reply);
        locks_.opened(ino, answer.reply);
        if (answer.data_pending) {
            inode->note_writer(caller.pid, {});
            inode->unwritten.mark_pending();
            flusher_.account(inode);
        }
        add_handle(inode, caller, rest, answer, done);
    });
}

// The name was created, and must not be created twice. If the new file was removed, and not moved
// out of the export, the program gets an unlinked one, as on a local disk.
void OpenFiles::replace_removed(InodeId ino,
                                uint32_t flags,
                                const std::function<void(uint32_t more_flags)>& create_again,
                                const Done<Opened>& done) {
    const bool had_name = (flags & OpenMode::kNameless) == 0;
    names_.getattr({}, ino, [=](const MetaAnswer& found) {
        if (found.status.code() != Errc::noent) return done(Errc::stale);
        create_again(had_name ? OpenMode::kNameless | OpenMode::kExclusive : 0);
    });
}

// --- closing

void OpenFiles::release(HandleId id) {
    const HandlePtr file = inodes_.handle(id);
    if (!file || file->is_dir()) return;
    inodes_.close_handle(id);
    if (file->is_view()) return;
    inodes_.losses().released(*file);
    file->inode->opens.handle_closed(file->kind());
    if (file->inode->opens.handles() == 0) pages_.closed(file->inode);
    locks_.handle_closed(file->ino, id);
    const InodePtr inode = inodes_.find(file->ino);  // another one, if ours was lost
    if (!inode) return;
    if (!locks_.has_any(file->ino)) inode->opens.last_lock_ended();
    close_if_unused(inode);
    changes_.closes().released(*file);
}

void OpenFiles::close_at_once() {
    lingers_ = false;
    changes_.closes().hurry();
}

void OpenFiles::stop() {
    timer_.stop();
    changes_.closes().stop();
}

void OpenFiles::report_use(const wire::RecallT& question, bool has_waited) {
    wire::RecallAckT answer;
    answer.ino = question.ino;
    answer.recall = question.number;
    answer.kind = question.kind;
    if (const InodePtr inode = inodes_.find(InodeId{question.ino})) {
        Opens& opens = inode->opens;
        const bool writing = question.kind == wire::RecallKind::writing;
        // An Open that is under way counts. Its result may depend on this answer, so do not wait.
        const auto use = writing ? &OpenUse::writes : &OpenUse::executes;
        answer.in_use = opens.use().*use || opens.requested_use().*use;
        if (answer.in_use && !has_waited) {
            loop_.after(kLastCloseLate, [this, question] { report_use(question, true); });
            return;
        }
        if (!answer.in_use) writing ? opens.writing_ended() : opens.execution_ended();
    }
    inodes_.given_up(InodeId{question.ino});  // a create that is under way must open it again
    meta_.tell(answer);
}

void OpenFiles::close_if_unused(const InodePtr& inode) { close(inode, lingers_); }

CloseFacts OpenFiles::close_facts(const Inode& inode) const {
    CloseFacts facts = inode.close_facts();
    facts.is_in_log = names_.log().position_of(inode.ino) != 0;
    const Held* held = inode.held.get();
    if (held == nullptr) return facts;
    facts.is_lease_cacheable = inode.lease.mode() == wire::LeaseMode::read &&
                               leases_.knows_attr(inode) && held->attr.nlink > 0 &&
                               held->size <= kCachedSizeMax && !locks_.tracks(inode.ino);
    // An unlinked file counts towards its quotas until it is released. Small logged ones go
    // together.
    const bool holds_quota = held->attr.nlink == 0 && !held->quota_accounts.empty();
    facts.may_delay = !holds_quota ||
                      (inode.unwritten.goes_with_names() && held->size <= WriteBuffer::kPieceBytes);
    return facts;
}

// Changes are written back, the lease ends, the leader forgets the open.
void OpenFiles::close(const InodePtr& inode, bool may_delay) {
    if (!inode->is_unused()) return;
    if (inodes_.find(inode->ino) == inode) inodes_.obtain(inode->ino);  // it is no longer cached
    flusher_.skip_empty_commit(inode);
    CloseFacts facts = close_facts(*inode);
    facts.may_delay &= may_delay;
    switch (inode->opens.next_step(facts)) {
        case CloseStep::wait: return;
        case CloseStep::linger: return linger(inode);
        case CloseStep::linger_synced:
            if (inode->unwritten.goes_with_names()) last_synced_ = inode;
            return linger(inode);
        case CloseStep::send_ahead:
            if (!flusher_.send_ahead(inode)) leases_.return_lease(inode);
            return;
        case CloseStep::return_lease: return leases_.return_lease(inode);
        case CloseStep::await_log: return close_behind_log(inode);
        case CloseStep::cache:
            if (inode->opens.was_read()) inode->held->cache.clear();  // the kernel has that data
            return inodes_.cache(inode, loop_.now());
        case CloseStep::release: return release_at_leader(inode);
        case CloseStep::forget: return inodes_.forget(inode);
    }
}

void OpenFiles::release_at_leader(const InodePtr& inode) {
    if (inode->lease.held()) inode->end_lease();  // Release returns it too
    meta_.recorder().file_changed(inode);
    inode->opens.request_queued([this, inode] {  // runs at once
        inode->opens.release_sent();
        inode->lease.close_sent();
        locks_.closed(inode->ino);
        to_release_.push_back(inode);
        if (!gathering_) send_releases();
    });
}

void OpenFiles::tick() {
    leases_.tick();
    pages_.return_idle_leases();
    sizes_.tick();
    inodes_.evict_older(loop_.now() - kIdleTimeMin);
}

void OpenFiles::close_behind_log(const InodePtr& inode) {
    if (!inode->opens.log_wait_began()) return;
    NameLog& log = names_.log();
    log.when_answered(log.position_of(inode->ino), [this, inode](const Status&) {
        inode->opens.log_wait_ended();
        close_if_unused(inode);
    });
}

void OpenFiles::send_releases() {
    if (to_release_.empty()) return;
    const std::vector<InodePtr> inodes = std::exchange(to_release_, {});
    wire::ReleaseT op;
    op.ino = inodes.front()->ino.value;
    op.flags = kOpen;
    for (size_t i = 1; i < inodes.size(); ++i) op.others.push_back(inodes[i]->ino.value);
    meta_.session_request(std::move(op), [this, inodes](const MetaAnswer&) {
        for (const InodePtr& inode : inodes) {
            inode->opens.request_answered();
            close_if_unused(inode);
        }
    });
}

// --- closed, and not released yet

void OpenFiles::linger(const InodePtr& inode) {
    if (inode->opens.lingers_until()) return;  // run_lingering() comes to it
    Nanos until = loop_.now() + (inode->lease.held() ? kLinger : kGatherReleases);
    // A series of files is released together. A single one may be handed over to another host.
    const bool is_in_series = loop_.now() < std::exchange(series_until_, loop_.now() + kLinger);
    // Without a lease, nothing tells us that it was removed, and it counts until its release.
    const bool holds_quota = inode->use.had_quota() && !inode->lease.held();
    if ((is_in_series && !holds_quota) || inode->unwritten.goes_with_names())
        until += kLinger - until % kLinger;
    inode->opens.linger_began(until);
    lingering_.emplace(until, inode);
    if (lingering_.size() > kLingeringMax) return run_lingering();
    if (lingering_.begin()->second == inode) {
        timer_.start(kGatherReleases, [this] { run_lingering(); });
    }
}

// Those whose time has come, and the oldest if there are too many.
void OpenFiles::run_lingering() {
    gathering_ = true;
    while (!lingering_.empty()) {
        auto first = lingering_.begin();
        if (first->first > loop_.now() && lingering_.size() <= kLingeringMax / 2) break;
        const InodePtr inode = std::move(first->second);
        lingering_.erase(first);
        inode->opens.linger_ended();
        close(inode, false);
    }
    gathering_ = false;
    send_releases();
    if (lingering_.empty()) return timer_.stop();
    const Nanos wait = std::max(lingering_.begin()->first - loop_.now(), kGatherReleases);
    timer_.start(wait, [this] { run_lingering(); });
}

void OpenFiles::end_linger(InodeId ino) {
    const InodePtr inode = inodes_.find(ino);
    if (!inode || inode->opens.wanted()) return;
    if (const std::optional<Nanos> until = inode->opens.lingers_until()) {
        auto [from, to] = lingering_.equal_range(*until);
        auto at = std::find_if(from, to, [&](const auto& entry) { return entry.second == inode; });
        if (at != to) lingering_.erase(at);
        inode->opens.linger_ended();
    } else if (!inode->opens.may_cache(close_facts(*inode))) {
        return;
    }
    inode->opens.release_hurried();  // or it lingers again once a commit has ended its lease
    close(inode, false);
}

}  // namespace lumeofs::client
