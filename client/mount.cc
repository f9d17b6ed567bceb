// SPDX-License-Identifier: Apache-2.0
#include "client/mount.h"

#include <algorithm>
#include <utility>

#include "client/holdings.h"
#include "common/base/log.h"
#include "common/base/planted_bug.h"

namespace lumeofs::client {
namespace {

constexpr Nanos kTick = Pages::kTick;
constexpr Nanos kStopPoll = 5 * kMillisecond;
constexpr Nanos kChangesKept = kDay;         // as long as the leader keeps a dormant session
constexpr size_t kDirectoriesTold = 65'536;  // to a new leader
constexpr size_t kFilesSaid = 20;            // lines of the log when a stop gives up

bool is_in_use(const Inodes::Table& active, InodeId ino) {
    const InodePtr inode = active.contains(ino) ? active.at(ino) : nullptr;
    return inode &&
           (inode->opens.handles() > 0 || inode->dirty() || inode->pages.is_lease_requested() ||
            inode->pages.cover() == KernelPages::Cover::shared);
}

std::vector<uint64_t> open_or_dirty(const Inodes& inodes) {
    std::vector<uint64_t> found;
    for (const auto& [ino, inode] : inodes.all()) {
        if (inode->opens.wanted() || inode->dirty()) found.push_back(ino.value);
    }
    return found;
}

void declare_lent(const KernelView& kernel, Declared* all) {
    for (InodeId ino : kernel.lent()) {
        wire::OpenRecordT& record = all->opens.emplace_back();
        record.ino = ino.value;
        record.lent = true;
    }
}

OpTracker::Options tracker_options(const ClientOptions& options) {
    OpTracker::Options tracker{options.interrupt_patience, options.soft ? options.timeo : 0, {}};
    if (!options.is_dying) return tracker;
    // An unidentified caller may be alive, and would repeat a change that ends with EINTR.
    tracker.is_dying = [is_dying = options.is_dying](int32_t pid) {
        return !is_unidentified(pid) && is_dying(pid);
    };
    return tracker;
}

}  // namespace

Mount::Mount(Loop& loop, Transport& transport, Prng prng, ClientOptions options)
    : loop_(loop),
      options_(std::move(options)),
      cache_budget_(std::make_shared<CacheBudget>(options_.cache_limit)),
      lanes_(loop, transport),
      express_lanes_(loop, transport),
      inodes_(cache_budget_, metadata_budget_, options_.on_loss),
      meta_(loop, way_, prng.fork("meta"), options_, meta_events()),
      chunks_(loop, way_, prng.fork("chunk"), chunk_events()),
      known_names_(
          loop_,
          meta_,
          metadata_budget_,
          [this](InodeId ino) { return is_in_use(inodes_.all(), ino); },
          [this](const auto& entries, Errc why) { on_log_lost(entries, why); }),
      directories_(loop_, meta_, known_names_, options_),
      flusher_(loop_,
               meta_,
               known_names_,
               chunks_,
               inodes_,
               options_.dirty_limit,
               advance_,
               [this](Inode& inode, Errc why) { salvage.on_failure(inode, why); }),
      quotas_(loop_, meta_, chunks_, known_names_.log(), inodes_, flusher_),
      leases_(loop_,
              meta_,
              known_names_,
              chunks_,
              inodes_,
              flusher_,
              advance_,
              {[this](const InodePtr& inode) { files.close_if_unused(inode); },
               [this](const Inode& inode) { salvage.add(inode); },
               [this](InodeId ino) { return locks.has_any(ino); }}),
      atimes_(loop, meta_, known_names_, inodes_, options_),
      tick_timer_(loop),
      tracker(loop, tracker_options(options_)),
      lost_locks(loop_, options_, inodes_),
      changes(meta_, known_names_, directories_, inodes_, flusher_, lost_locks, acks_, log_quotas_),
      locks(loop_, meta_, lost_locks, options_),
      pages(loop_, meta_, inodes_, leases_, flusher_, locks, quotas_, advance_),
      attributes(meta_, known_names_, changes, inodes_, leases_, flusher_, atimes_, advance_),
      xattrs(meta_, known_names_, changes, inodes_, flusher_, attributes, metadata_budget_),
      names(meta_, known_names_, changes, inodes_, attributes, files, options_),
      reader(meta_, chunks_, leases_, options_),
      view_files(meta_, known_names_, inodes_, reader, [this] { return status(); }),
      copier(known_names_,
             inodes_,
             flusher_,
             reader,
             view_files,
             writer,
             quotas_,
             lost_locks,
             options_.clone_min),
      holes(loop_, meta_, chunks_, inodes_, flusher_, pages, attributes) {
    known_names_.log().on_replay([this] { forget_names(); });
    known_names_.log().on_committed([this](const NameLog::Entry& entry, uint64_t position) {
        for (const auto& [ino, effect] : entry.touched) losses().names_committed(ino, position);
    });
}

void Mount::advance(const InodePtr& file) {
    const InodePtr inode = file;  // a step may destroy the owner of the reference
    meta_.recorder().file_changed(inode);
    bool needs_sweep = flusher_.step(inode);
    while (leases_.step(inode)) needs_sweep = flusher_.step(inode);
    pages.step(inode, needs_sweep);
    if (inode->is_unused() && leases_.is_idle(*inode)) files.close_if_unused(inode);
}

MetaEvents Mount::meta_events() {
    MetaEvents on;
    on.before_attach = [this] {
        remember_paths();
        forget_names();  // the new leader counts on it [32]
        leases_.drop_expired();
        pages.on_read_leases_gone();
    };
    on.declare = [this] {
        Declared all{leases_.declare()};
        all.locks_serial = locks.declare(all.opens);
        lock_fence.declare(all.opens);
        directories_.declare(&all.opens);
        declare_lent(kernel(), &all);
        return all;
    };
    on.on_lease_gone = [this](InodeId ino) {
        directories_.on_lost(ino);
        pages.on_lease_gone(inodes_.find(ino));
        leases_.on_lost(ino);
        pages.tick();
    };
    on.on_locks_lost = [this](const auto& inodes) { lock_fence.on_locks_lost(inodes); };
    on.on_lapsed = [this] { leases_.on_lapsed(); };
    on.report_load = [this](auto* renewal) { report(renewal); };
    on.files_in_use = [this] { return open_or_dirty(inodes_); };
    on.may_change = [this](int32_t pid) { return lost_locks.check(pid); };
    on.on_attached = [this] {
        quotas_.on_attached();
        lock_fence.on_attached();
        wire::ShownT shown;
        if (options_.directories) shown.directories = options_.directories(kDirectoriesTold);
        if (!shown.directories.empty()) meta_.tell(std::move(shown));
    };
    on.on_beat = [this] { leases_.say_obeying(); };
    on.on_recall = [this](const wire::RecallT& recall) {
        pages.note_prefix_lease(recall);
        leases_.after_turn(recall, [this, recall] { on_recall(recall); });
    };
    on.on_lease = [this] {
        salvage.on_outage_over();
        reader.resume();
        leases_.on_time();
        locks.on_time();
    };
    on.on_session_lost = [this] {
        remember_paths();
        locks.lose_all();
        for (const auto& [ino, inode] : inodes_.all()) pages.on_lease_gone(inode);
        known_names_.forget_all();
        directories_.on_session_lost();
        loans_.forget();
        leases_.on_session_lost();
        known_names_.log().lose_session();
        reader.resume();
    };
    on.on_group = [this](uint32_t id) { way_.set_group(id), express_way_.set_group(id); };
    on.on_node = [this](const wire::NodeAddressT& node) { chunks_.learn_node(node); };
    on.wait_for_log = std::bind_front(&Mount::wait_for_log, this);
    on.on_quota = [this](const auto& reply) { quotas_.learn(reply), loans_.learn(reply); };
    on.wait_for_quota = [this](const Task& then) { return quotas_.wait_for_freed_space(then); };
    on.lay_log_over = [this](wire::AttrT* attr) { known_names_.log().lay_over(attr); };
    return on;
}

bool Mount::wait_for_log(InodeId ino, StatusDone then) {
    NameLog& log = known_names_.log();
    const uint64_t position = ino ? log.position_of(ino) : log.empty() ? 0 : log.end();
    if (position == 0) return false;
    log.when_answered(position, std::move(then));
    log.hurry(position);
    return true;
}

// All that is known may rest on these changes.
void Mount::on_log_lost(const std::deque<NameLog::Entry>& entries, Errc why) {
    losses().lose_names(why);
    forget_names();
    salvage.add(entries);
    for (const NameLog::Entry& entry : entries) {
        on_change_failed(entry);
        if (entry.op.op.AsMake()) leases_.abandon(InodeId{entry.op.ino});
    }
}

void Mount::on_change_failed(const NameLog::Entry& entry) {
    for (const auto& [ino, effect] : entry.touched) {
        if (effect) inodes_.doubt_attr(ino, true);
        kernel().take_back(ino, [] {});
    }
}

void Mount::forget_names() {
    known_names_.forget_all();
    directories_.give_all_back();
    loans_.forget();
}

void Mount::describe_host(std::string kernel_release, bool restarts) {
    kernel_release_ = std::move(kernel_release);
    restarts_ = restarts;
}

Holdings Mount::holdings() {
    Holdings held{.bytes = flusher_.dirty_bytes(),
                  .names = known_names_.log().size(),
                  .salvaged = salvage.pending(),
                  .leases = directories_.holds_any() ? 1U : 0U,
                  .marks = loss_keeper.send_marks()};
    for (const auto& [ino, inode] : inodes_.all()) {
        if (inode->unsaved()) ++held.files;
        if (pages.may_have_stores(*inode)) ++held.mappings;
        if (!inode->lease.gone() && inode->lease.mode() != wire::LeaseMode::read) ++held.leases;
    }
    return held;
}

// Before the name cache is dropped.
void Mount::remember_paths() {
    if (known_names_.cache().entries() == 0) return;
    std::vector<InodeId> pending;
    for (const auto& [ino, inode] : inodes_.all()) {
        if (inode->dirty() || inode->opens.writers() > 0) pending.push_back(ino);
    }
    for (const NameLog::Entry& entry : known_names_.log().entries()) {
        for (const auto& [ino, effect] : entry.touched) pending.push_back(ino);
    }
    if (!pending.empty()) return recovery_paths_.remember(pending);
    if (salvage.pending() == 0) recovery_paths_.forget();
}

void Mount::sync_all(const Caller& caller, StatusDone done) {
    pages.collect_all_stores([this, caller, done = std::move(done)] {
        const StatusDone synced = [=, this](const Status& first) {
            salvage.when_saved([=, this](const Status& saved) {
                loss_keeper.when_marks_sent([=] { done(first.is_ok() ? saved : first); });
            });
        };
        flush_all([=, this] { changes.sync(caller, {}, synced); });
    });
}

void Mount::flush_all(const Task& done) {
    for (const auto& [ino, inode] : inodes_.all()) {
        inode->unwritten.output_ended();
        meta_.recorder().file_changed(inode);
    }
    flusher_.flush_each(Inodes::Table(inodes_.all()), done);
}

void Mount::on_recall(const wire::RecallT& recall) {
    using Kind = wire::RecallKind;
    if (recall.of_loan) {
        // The log of a crashed client may need the loan.
        const auto obey = [this, id = InodeId{recall.ino}](const Status&) { loans_.on_recall(id); };
        return meta_.recorder().wait_for_replay(obey) ? void() : obey({});
    }
    if (recall.of_directory && planted_bug("client.directory_recall_unheard")) return;
    if (recall.of_directory) return directories_.on_recall(recall);
    if (recall.kind == Kind::locks || recall.kind == Kind::break_locks)
        return locks.on_recall(recall);
    if (recall.kind == Kind::executing || recall.kind == Kind::writing)
        return files.report_use(recall);
    if (recall.kind != Kind::moved && recall.kind != Kind::removed)
        return appends.on_recall(recall);
    if (!options_.follow) return;
    wire::RecallAckT ack;
    ack.recall = recall.number;
    ack.kind = recall.kind;
    DirectoryNews news{{}, recall.kind == Kind::removed, [this, ack] { meta_.tell(ack); }};
    for (uint64_t ino : recall.directories) news.directories.push_back(InodeId{ino});
    options_.follow(std::move(news));
}

ChunkEvents Mount::chunk_events() {
    ChunkEvents on;
    on.express_transport = &express_way_;
    on.hello = [this] { return meta_.hello(); };
    on.writer = [this] { return meta_.writer(); };
    on.reads_settled = [this](InodeId ino) {
        const InodePtr inode = inodes_.find(ino);
        return meta_.views.is_in_snapshot(ino) || (inode && inode->unsettled);
    };
    on.report = [this](const wire::ReportChunkT& report,
                       std::function<void(Result<wire::ChunkGrantT>)> done) {
        meta_.session_request(report, [done = std::move(done)](const MetaAnswer& answer) {
            const Errc code = answer.status.code();
            // The file has no such chunk any more (a truncate, a punch): whoever asks starts over.
            if (code == Errc::not_found || code == Errc::conflict) return done(Errc::noent);
            if (!answer.status.is_ok()) return done(answer.status);
            if (answer.reply.grants.empty()) return done(Errc::noent);
            done(*answer.reply.grants.front());
        });
    };
    on.fetch_grant = [this](InodeId ino, uint32_t index, Done<wire::ChunkGrantT> done) {
        wire::GetLayoutT op;
        op.ino = ino.value;
        op.first = index;
        op.count = 1;
        const auto answered = [done = std::move(done)](const MetaAnswer& answer) {
            if (!answer.status.is_ok()) return done(answer.status);
            answer.reply.grants.empty() ? done(Errc::noent) : done(*answer.reply.grants.front());
        };
        meta_.query({}, op, answered, true);
    };
    on.doubt_session = [this] { meta_.renew_now(); };
    on.link_silence = options_.link_silence;
    on.zone = options_.zone;
    on.is_local = options_.is_local;
    return on;
}

void Mount::start(StatusDone done) {
    connect();
    names.start(options_.subdir, std::move(done));
}

void Mount::connect() {
    meta_.start();
    tick_timer_.repeat(kTick, [this] {
        flusher_.flush_late();
        files.tick();
        pages.tick();
        for (const auto& [ino, inode] : inodes_.all()) {
            if (inode->dirty()) directories_.keep(known_names_.cache().leased_under(ino));
        }
        directories_.tick();
        loans_.tick();
        acks_.forget_committed();
        locks.tick();
        appends.tick();
        kernel().tick();
        known_names_.eviction().tick();
        names.tick();
        view_files.tick();
        meta_.views.drop_unused();
        loss_keeper.tick();
        const uint64_t awaited = meta_.cluster_stop();
        if (awaited != 0 && awaited != confirmed_stop_ && why_stop_is_unconfirmed().empty())
            meta_.renew_now();
    });
}

void Mount::stop(Nanos patience, StatusDone done, std::function<bool()> keeps_trying) {
    files.close_at_once();
    tracker.give_up_all(Errc::canceled);
    atimes_.tell();
    const Inodes::Table inodes = inodes_.all();
    for (const auto& [ino, inode] : inodes) {
        inode->lease.yield_ended();
        if (inode->lease.held()) leases_.return_lease(inode);
    }
    const auto cleaned =
        [this, patience, before = losses().counts(), done = std::move(done)](Status status) {
            if (status.is_ok()) status = losses().check_unmount();
            if (status.is_ok()) status = losses().check_names_since(before);
            if (status.is_ok()) status = losses().check_data_since(before);
            finish_stop(patience, status, done);
        };
    wait_clean({patience, std::move(keeps_trying)}, cleaned);
}

// The patience begins again with each progress, so a slow cluster gets everything.
void Mount::wait_clean(Stopping stopping, StatusDone done) {
    NameLog& log = known_names_.log();
    log.hurry(log.end());
    directories_.give_all_back();
    Holdings held = holdings();
    held.mappings = 0;  // the kernel has ended the mount
    if (held.empty()) return done(Status());
    // A file counts in `held` also if only its lease has yet to end.
    const bool has_changes =
        held.names + held.salvaged > 0 || held.marks ||
        std::ranges::any_of(inodes_.all(), [](const auto& one) { return one.second->dirty(); });
    const uint64_t left = held.amount();
    if (left < std::exchange(stopping.left, left)) stopping.progressed_at = loop_.now();
    const Nanos stalled = loop_.now() - stopping.progressed_at;
    if (!salvage.progressing()) held.salvaged = 0;
    const bool is_stuck = held.empty() || stalled >= stopping.patience;
    if (is_stuck) {
        if (!has_changes || stalled >= kChangesKept || !stopping.keeps_trying ||
            !stopping.keeps_trying()) {
            say_unwritten();
            return done(Status(Errc::io,
                               held.empty() ? "files could not be saved in a recovery directory"
                                            : "changes could not be written back in time"));
        }
        keep_changes(held, !std::exchange(stopping.has_stalled, true));
    }
    loop_.after(is_stuck ? kTick : kStopPoll,
                [this, stopping, done = std::move(done)] { wait_clean(stopping, done); });
}

void Mount::keep_changes(const Holdings& held, bool is_news) {
    if (is_news) {
        say_unwritten();
        LFS_LOG(error,
                "the mount has ended, but this process keeps trying to write its last changes; "
                "they are lost if it is killed with its guard, or if the host shuts down");
    }
    // No program can release its locks any more. They stay only while they may guard a change.
    if (held.files + held.names > 0) return;
    for (const auto& [id, file] : inodes_.handles()) locks.handle_closed(file->ino, id);
}

void Mount::say_unwritten() const {
    size_t files_said = 0;
    for (const auto& [ino, inode] : inodes_.all()) {
        if (!inode->held || !inode->dirty()) continue;
        if (++files_said > kFilesSaid) continue;
        const std::string awaited = waits_for(ino);
        LFS_LOG(error,
                "inode {}: {} bytes and its size of {} are not written{}{}",
                ino.to_string(),
                inode->unwritten.buffer().bytes() + inode->held->inline_data.size(),
                inode->held->size,
                awaited.empty() ? "" : "; it waited for ",
                awaited);
    }
    known_names_.log().say_left();
    if (!known_names_.log().empty())
        LFS_LOG(error,
                "the last directory changes were not written; they waited for {}",
                meta_.waits_for());
    if (files_said > kFilesSaid) LFS_LOG(error, "and {} more files", files_said - kFilesSaid);
}

void Mount::finish_stop(Nanos patience, const Status& status, StatusDone done) {
    tick_timer_.stop();
    files.stop();
    locks.lose_all();
    chunks_.stop();
    meta_.stop(
        std::min(patience, kRpcTimeout), status.is_ok(), [this, status, done = std::move(done)] {
            loop_.forget_tasks();
            done(status);
        });
}

// --- for people

std::string Mount::waits_for(InodeId ino, std::string_view operation, const FatePtr& call) const {
    constexpr std::string_view kWriting[] = {
        "write", "flush", "fsync", "fallocate", "copy_file_range", "clone"};
    if (!meta_.lease_valid()) return meta_.waits_for();  // nothing proceeds without it
    std::string node;
    if (operation == "read") node = chunks_.awaited_read(ino);
    if (std::ranges::count(kWriting, operation) > 0) node = chunks_.awaited_write(ino);
    if (!node.empty()) return node;
    return meta_.waits_for(ino, call, known_names_.log().position_of(ino) != 0);
}

ClientStatus Mount::status() const {
    const Losses::Counts& losses = inodes_.losses().counts();
    ClientStatus status;
    status.session = meta_.session();
    status.refusal = meta_.refusal();
    if (why_ignores_syncfs) status.ignores_syncfs = why_ignores_syncfs();
    status.sessions_lost = meta_.counts().sessions_lost + leases_.files_lost() + losses.of_names +
                           known_names_.log().replays();
    status.locks_lost = lock_fence.losses();
    status.sessions_lost += status.locks_lost;
    status.recovery_pending = salvage.pending();
    status.late_errors = losses.late_errors;
    status.fences = inodes_.losses().fences();
    status.marked = loss_keeper.marked();
    status.changes_logged = known_names_.log().size();
    status.changes_lost = known_names_.log().changes_lost();
    status.recalls_waited_out = known_names_.kernel().waited_out();
    status.bytes_shared = copier.bytes_shared();
    status.writes_lost = losses.of_data;
    status.leader = meta_.leader_address();
    status.lease_valid = meta_.lease_valid();
    status.open_inodes = inodes_.all().size();
    status.open_handles = inodes_.handles().size();
    status.dirty_bytes = flusher_.dirty_bytes();
    status.has_closed_data = acks_.has_closed_data();
    status.cached_bytes = cache_budget_->bytes();
    status.metadata_bytes = metadata_budget_.bytes();
    status.metadata_evicted_bytes = metadata_budget_.evicted_bytes();
    for (const auto& [ino, inode] : inodes_.all()) {
        if (inode->lease.held()) ++status.leases;
        if (!inode->idle()) status.inodes.push_back(inode->describe());
    }
    status.meta_requests = meta_.counts().requests_sent;
    status.chunk_requests = chunks_.requests_sent();
    status.retries = meta_.counts().retries + chunks_.retries();
    status.corrupt_reads = chunks_.corrupt_replies();
    status.waiting = waiting();
    return status;
}

std::vector<OpStatus> Mount::waiting() const {
    std::vector<OpStatus> waiting;
    for (const auto& [serial, entry] : tracker.running()) {
        const Nanos waited = loop_.now() - entry.started;
        if (waited < kSlowRequest) continue;
        waiting.push_back({entry.op,
                           entry.name,
                           entry.ino,
                           entry.pid,
                           waited,
                           waits_for(entry.ino, entry.name, entry.fate)});
    }
    return waiting;
}

}  // namespace lumeofs::client
