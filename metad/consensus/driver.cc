// SPDX-License-Identifier: Apache-2.0
#include "metad/consensus/driver.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "common/base/log.h"
#include "common/base/planted_bug.h"
#include "common/wire/method.h"
#include "metad/consensus/driver_options.h"

namespace lumeofs::consensus {
namespace {

constexpr Nanos kApplySlice = 20 * kMillisecond;
constexpr int kTurnsPerSlice = 8;

}  // namespace

// --- start and end ------------------------------------------------------------------------------

Result<std::unique_ptr<RaftDriver>> RaftDriver::open(const Env& env,
                                                     const DriverOptions& options,
                                                     ReplicatedState& state) {
    LFS_TRY(check_options(options));
    Prng prng = Prng(options.seed).fork("consensus");
    LFS_ASSIGN(std::unique_ptr<Storage> storage,
               Storage::open(env.loop, env.fs, storage_options(options, prng.fork("ids")), state));
    LFS_TRY(storage->check_not_ahead());
    if (!storage->identity.known) storage->identity.known = options.known_cluster;
    storage->log->start_queue(env.loop);
    storage->hard_state->start_queue(storage->log->queue());
    std::unique_ptr<RaftDriver> driver(
        new RaftDriver(env, options, state, std::move(storage), prng));
    LFS_TRY(driver->raft_.restore());
    driver->follow(driver->raft_.status().membership);
    return driver;
}

RaftDriver::RaftDriver(const Env& env,
                       const DriverOptions& options,
                       ReplicatedState& state,
                       std::unique_ptr<Storage> storage,
                       const Prng& prng)
    : env_(env),
      options_(options),
      storage_(std::move(storage)),
      group_(env.loop, storage_->identity, options.peers),
      others_(env.fs, options.data_dir + "/raft/others"),
      links_({env.loop,
              env.transport,
              options.hello,
              [this](NodeId to) { return own_sender(to); },
              [this] { return others_.members(group_.membership()); },
              [this] { return links_.moved(group_); },
              [this](NodeId peer) { unreachable(peer); },
              std::max(kElectionTimeoutMin, options.tick * options.election_ticks)},
             options.node,
             prng),
      raft_(*storage_,
            state,
            core_options(options),
            prng,
            {[this](std::vector<raft::Message>& messages) { links_.queue(messages); },
             [this](raft::Update& update) { stepped(update); },
             [this](const std::vector<raft::Entry>& entries, std::vector<Bytes> replies) {
                 applied(entries, std::move(replies));
             },
             [this](const Status& why) { fail(why); },
             [this] { schedule_work(); }}),
      proposals_(options.proposals_max, options.proposal_bytes_max),
      changes_(env.loop, raft_, group_, proposals_, options.may_found, options.is_gone),
      snapshots_(storage_->snapshots,
                 {[this](const SnapshotPieceHead& head, const raft::SnapshotDescriptor& snapshot) {
                      if (!running_) return;
                      const bool useful = raft_.received(head.sender.node, head.term, snapshot);
                      schedule_work();
                      if (!useful) snapshots_.end();
                  },
                  [this] {
                      if (options_.on_no_room) options_.on_no_room();
                  },
                  [this](const Status& why) { fail(why); }}),
      compaction_(
          raft_, options.log_bytes_max, options.log_bytes_kept, [this] { schedule_work(); }),
      comparison_(env.loop,
                  raft_,
                  group_,
                  options.compare_every,
                  options.compare_round_every,
                  [this] { publish_leadership(); }),
      ticker_(env.loop) {}

RaftDriver::~RaftDriver() { stop(); }

void RaftDriver::start() {
    LFS_ASSERT(!running_ && failure_.is_ok());
    running_ = true;
    last_tick_ = env_.loop.now();
    if (options_.neighbours) {
        options_.neighbours->enter(
            options_.group,
            {[this](bool beat) { on_tick(beat); }, [this](auto part) { take_turn(part); }});
    } else {
        ticker_.repeat(options_.tick, [this] { on_tick(false); });
    }
    follow(group_.membership());
    // Alone there is nobody to wait for.
    if (votes_alone()) raft_.step(raft::Campaign{});
    changes_.try_to_found();
}

void RaftDriver::stop() {
    if (std::exchange(running_, false) && options_.neighbours)
        options_.neighbours->leave(options_.group);
    ticker_.stop();
    raft_.forget_sync();
    leadership_.reset();
    links_.close_all();
    snapshots_.give_up(Status(Errc::shutting_down));
    fail_waiters(Status(Errc::shutting_down, "this metad is stopping"));
    publish_leadership();
}

void RaftDriver::fail(const Status& why) {
    if (!running_) return;
    failure_ = why;
    LFS_LOG(error, "this metad fences itself: {}", why.to_string());
    raft_.end();
    follow_role();
    stop();
    if (options_.on_failure) {
        env_.loop.post([done = options_.on_failure, why] { done(why); });
    }
}

void RaftDriver::fail_waiters(const Status& why) {
    proposals_.fail_all(why);
    reads_.fail_all(why);
    changes_.fail_readmissions(why);
}

// --- a batch ------------------------------------------------------------------------------------

void RaftDriver::stepped(raft::Update& update) {
    if (update.soft_state) follow_role();
    if (leadership_) leadership_->follow(update);
    if (!update.commit.empty()) proposals_.committed(update.commit.back().index);
    for (const raft::ReadState& read : update.reads) reads_.confirmed(read.context, read.index);
    const Status lost(Errc::not_leader, "not the leader, or no longer");
    for (uint64_t context : update.reads_failed) reads_.failed(context, lost);
    if (update.membership) follow(std::move(*update.membership));
    schedule_work();
}

void RaftDriver::schedule_work() {
    if (work_scheduled_ || !running_) return;
    work_scheduled_ = true;
    if (options_.neighbours) return options_.neighbours->ask_for_turn(options_.group);
    env_.loop.at_end_of_batch(lifetime_.guard([this] { work(); }));
}

void RaftDriver::take_turn(Neighbours::Part part) {
    switch (part) {
        case Neighbours::Part::ask: ask_core(); return flush_links();
        case Neighbours::Part::write: return raft_.write_ahead();
        case Neighbours::Part::sync:
            if (const Status queued = storage_->log->begin_sync(); !queued.is_ok()) fail(queued);
            return;
        case Neighbours::Part::await: return raft_.persist();
        case Neighbours::Part::obey: return work();
    }
}

// Proposals gather while the leader syncs, and then share one message and one sync.
// They also wait for the outcome of a leadership transfer, during which the core refuses them.
bool RaftDriver::may_propose() const {
    return proposals_.due(env_.loop.now()) &&
           !(raft_.leads() && (raft_.is_syncing() || raft_.status().transfer_target));
}

void RaftDriver::ask_core() {
    if (may_propose()) {
        proposals_.append(env_.loop.now(),
                          [this](const raft::Proposed& batch) { return raft_.step(batch); });
    }
    if (reads_.due()) raft_.step(reads_.ask());
}

void RaftDriver::work() {
    if (!running_) return;
    if (!options_.neighbours) ask_core();
    // Each turn obeys what the turn before has brought about: a commit from a sync, an apply that
    // frees the next commit. It ends, because proposals and messages wait for the next batch.
    // A long backlog, as after a restart, is applied in slices, so that heartbeats continue.
    const Nanos slice_end = env_.loop.now() + kApplySlice;
    int turns = 0;
    const auto has_time = [&] { return ++turns < kTurnsPerSlice && env_.loop.now() < slice_end; };
    do {
        flush_links();  // the others write while we do
        persist();
        flush_links();
        if (running_) raft_.apply();
        if (running_ && raft_.install()) {
            follow(raft_.status().membership);
            snapshots_.end();
        }
        if (!running_) return;
        reads_.applied(raft_.state().applied());
    } while (raft_.must_install() || (raft_.has_orders() && has_time()));
    if (leadership_) leadership_->snapshots.start();
    publish_leadership();
    changes_.care_for_learners();
    compaction_.start_if_long();
    const bool waits = options_.copied && !group_.disk_full(options_.node);
    compaction_.cut(leadership_ ? &leadership_->snapshots : nullptr,
                    waits ? options_.copied() : std::nullopt);
    flush_links();
    // Updates that the steps above or callbacks have caused are the next batch.
    work_scheduled_ = false;
    const bool sends = leadership_ && leadership_->snapshots.waiting();
    raft_.await_disk();
    if (may_propose() || reads_.due() || raft_.has_orders() || sends) schedule_work();
}

void RaftDriver::persist() {
    const uint64_t before = log().live_bytes();
    const Nanos began = env_.loop.now();
    raft_.persist(options_.neighbours == nullptr);
    if (log().live_bytes() <= before) return;
    storage_->log->when_written([this, began, bytes = log().live_bytes() - before](const Status&) {
        figures_.syncs.add(bytes, env_.loop.now() - began, env_.loop.now());
    });
}

void RaftDriver::flush_links() {
    if (leadership_) {
        leadership_->flush();
    } else {
        links_.flush();
    }
}

void RaftDriver::applied(const std::vector<raft::Entry>& entries, std::vector<Bytes> replies) {
    if (options_.on_applied) options_.on_applied(cluster());
    env_.transport.hold_sends(true);
    for (size_t i = 0; i < entries.size(); ++i) {
        proposals_.applied(entries[i].index, entries[i].term, std::move(replies[i]));
    }
    env_.transport.hold_sends(false);
    const bool compares = entries.back().kind == raft::EntryKind::compare;
    if (running_ && compares) comparison_.compare(entries.back());
}

void RaftDriver::on_tick(bool beat) {
    const Nanos now = env_.loop.now();
    const Nanos gap = now - last_tick_;
    last_tick_ = now;
    // A pause (of the VM, the disk, the process): others may have gone on without us, and messages
    // of that time have not been read yet. The next leader begins all lease terms anew [32].
    if (raft_.leads() && gap > options_.tick * options_.election_ticks) {
        LFS_LOG(warn, "nothing ran here for {} ms: giving up the leadership", gap / kMillisecond);
        raft_.step(raft::StepDown{});
    }
    if (!disk_keeps_up()) return;
    raft_.step(raft::Tick{beat});
    if (leadership_) leadership_->tick();
    if (raft_.leads() && raft_.lacks_state()) {
        ignore(transfer_leadership({}), "tried again with the next tick");
    }
    changes_.introduce(links_);
    changes_.answer_readmissions();
    changes_.record_addresses(links_, options_.address);
    if (group_.has_log() && now >= calls_until_) links_.close_strangers(group_);
    others_.learn_entries(raft_.status());  // a deposed leader has forgotten how far they were
    others_.save(now, storage_->log->queue());
    if (options_.neighbours && !beat) return;  // what follows may send: with the heartbeats, then
    if (now - passed_on_at_ >= kPassOnEvery && (raft_.leads() || !links_.moved(group_).empty())) {
        passed_on_at_ = now;
        links_.introduce();
    }
    comparison_.tick(ready_, options_.neighbours ? options_.neighbours->size() : 1);
    links_.watch();
}

// --- leading ------------------------------------------------------------------------------------

void RaftDriver::follow_role() {
    const raft::SoftState& now = raft_.soft();
    if (leadership_ && (!raft_.leads() || now.term != leadership_->term)) {
        const std::string silent = group_.silent(kElectionTimeoutMax);
        LFS_LOG(info, "no longer leader of term {}", leadership_->term.value);
        if (!silent.empty()) {
            LFS_LOG(warn,
                    "unreachable: {}. Without a majority of the metads, all changes block",
                    silent);
        }
        leadership_.reset();
        group_.expect_responses(false);
        publish_leadership();
        // Their entries may or may not be applied later: their clients repeat them in their slots.
        proposals_.fail_appended(Status(Errc::not_leader, "the leadership was lost"));
    }
    note_leader();
    if (!raft_.leads() || leadership_) return;
    LFS_LOG(info, "election won: leader of term {}", now.term.value);
    leadership_ = std::make_unique<Leadership>(env_.loop, raft_, group_, links_);
    group_.expect_responses(true);
}

void RaftDriver::follow(raft::Membership now) {
    for (const raft::Member& member : now.members) {
        const raft::Member* before = group_.find(member.id);
        const bool other_disk = before != nullptr && before->disk != member.disk;
        if (other_disk && leadership_) leadership_->snapshots.stop(member.id);
    }
    group_.set_membership(std::move(now));
    group_.expect_responses(leadership_ != nullptr);
    if (!running_) return;
    for (const raft::Member& member : group_.members()) {
        if (member.id != options_.node)
            links_.open(member.id, AddressSource::membership, member.address);
    }
    for (const raft::Member& peer : options_.peers) {
        if (peer.id != options_.node && group_.find(peer.id) != nullptr)
            links_.open(peer.id, AddressSource::configuration, peer.address);
    }
    if (leadership_) leadership_->ask_all();
}

void RaftDriver::publish_leadership() {
    const bool now = leadership_ && !comparison_.state_is_wrong() && group_.awaited() == nullptr &&
                     raft_.state().applied() >= raft_.soft().leader_start;
    if (now == ready_) return;
    ready_ = now;
    for (const auto& changed : leadership_changed_) changed(now);
}

void RaftDriver::propose(Bytes command, ProposeDone done) {
    LFS_ASSERT(!command.empty());
    if (!running_) return done(Status(Errc::unavailable, "consensus has stopped"));
    if (command.size() > std::min<uint64_t>(kMaxCommandBytes, storage_->log->payload_bytes_max())) {
        return done(Status(Errc::toobig, "the command is too large for the log"));
    }
    if (!raft_.leads()) return done(Status(Errc::not_leader, "not the leader"));
    if (!proposals_.has_room_for(command)) {
        return done(Status(Errc::busy, "too many proposals wait"));
    }
    auto timed = [this, size = command.size(), began = env_.loop.now(), done = std::move(done)](
                     Result<Bytes> reply) {
        const Nanos now = env_.loop.now();
        if (reply) figures_.commits.add(size, now - began, now);
        done(std::move(reply));
    };
    proposals_.add(std::move(command), std::move(timed));
    schedule_work();
}

void RaftDriver::read_barrier(ReadDone done) {
    if (!running_) return done(Status(Errc::unavailable, "consensus has stopped"));
    if (!raft_.leads()) return done(Status(Errc::not_leader, "not the leader"));
    // Never past reads that wait: requests of one link keep their order.
    if (read_lease_holds() && reads_.empty()) return done(Status());
    reads_.add(std::move(done));
    schedule_work();
}

// No other node can have been elected, so nothing was answered anywhere that is not applied here: a
// quorum has heard a round that was sent no longer ago than this, and a voter refuses its vote for
// an election timeout after it has heard a leader, or has started [26]. The quarter that is left
// out pays for clocks of different speed and for ticks that come early by one. Changes that this
// leader has answered itself are applied; others need not be seen. The timeout is the voter's, and
// differs from this metad's while a change of the setting is rolled out.
bool RaftDriver::read_lease_holds() const {
    const uint32_t ticks = std::min(options_.election_ticks, options_.others_election_ticks);
    const Nanos timeout = options_.tick * ticks;
    return ready_ && quorum_contact() >= 0 && env_.loop.now() < quorum_contact() + timeout * 3 / 4;
}

// --- the other metads ---------------------------------------------------------------------------

void RaftDriver::call(const std::vector<raft::Member>& metads) {
    if (!running_ || planted_bug("volumes.calls_nobody")) return;
    calls_until_ = env_.loop.now() + 2 * kStraightPatience;
    for (const raft::Member& one : metads) {
        if (one.id != options_.node) links_.open(one.id, AddressSource::configuration, one.address);
    }
    links_.introduce();
}

Sender RaftDriver::own_sender(NodeId to) const {
    const Identity& own = storage_->identity;
    Sender sender{own.cluster, options_.node, own.node_uuid, options_.address};
    if (!group_.has_log()) sender.peers = group_.checksum_of_peers();
    if (!own.cluster) sender.cluster = own.known;
    sender.disk_full = group_.disk_full(options_.node);
    sender.cannot_accept = group_.cannot_accept(options_.node);
    sender.start = storage_->start;
    if (const Witness* known = others_.find(to)) sender.seen = *known;
    if (is_replaced(to)) sender.seen = no_life_after(group_.heard(to)->disk);
    sender.member = group_.is_member();
    sender.detached = options_.is_detached && options_.is_detached();
    sender.stable = raft_.stable();
    if (!sender.member) sender.stable_term = raft_.status().last_term;
    if (raft_.lacks_state()) sender.wants_state = storage_->log->floor().index;
    sender.found = comparison_.found();
    sender.right = comparison_.right();
    return sender;
}

// The disk that it has was a member, or believes so, and never is again under its name: a leader
// whose lease holds knows all that was committed, and every later one has what is committed here.
bool RaftDriver::is_replaced(NodeId node) const {
    const Introduction* said = group_.heard(node);
    if (said == nullptr || !said->member || !read_lease_holds()) return false;
    const raft::Member* member = group_.find(node);
    if (member != nullptr && member->disk == said->disk) return false;
    const raft::NodeStatus core = raft_.status();
    return core.membership_index <= core.commit;
}

void RaftDriver::on_push(const Hello& from, const RpcPush& push) {
    if (!running_ || push.method != static_cast<uint16_t>(Method::raft)) return;
    if (log().is_stalled()) return;  // the others must not count on this member
    Result<DecodedBatch> batch = decode_batch(push.body, push.payload.view());
    Status status = batch.status();
    if (batch) status = links_.check(from, batch->sender, batch->to);
    if (status.is_ok()) status = check_life(batch->sender);
    if (!running_) return;
    if (status.is_ok() && !others_.believes(batch->sender.node, batch->sender.start)) return;
    if (status.is_ok()) status = changes_.know_cluster(batch->sender);
    if (status.is_ok()) {
        const Sender& sender = batch->sender;
        heard(sender);
        const raft::Member* member = group_.find(sender.node);
        if (member == nullptr || member->disk == sender.disk) {
            others_.learn(sender.node, sender.start, sender.stable, batch->messages, term());
        }
        if (!sender.others.empty()) others_.learn_from(sender.others, raft_.status());
        if (batch->messages.empty()) return;
        status = storage_->check_disk(sender.cluster, batch->messages.front().to_disk);
    }
    if (!status.is_ok()) {
        if (status.code() == Errc::io || status.code() == Errc::nospc) return fail(status);
        return links_.refused(from.node, status);
    }
    const NodeId node = batch->sender.node;
    links_.accepted(node);
    if (node == leader()) comparison_.check(batch->sender.right);
    for (raft::Message& message : batch->messages) {
        const bool accepted = message.type == raft::MessageType::append_response && !message.reject;
        if (accepted && leadership_) leadership_->answered(node, message.index);
        if (message.type == raft::MessageType::append_response ||
            message.type == raft::MessageType::heartbeat_response)
            group_.responded(batch->sender);
        raft_.step(raft::Received{std::move(message)});
    }
}

// A disk that was put back to an older state is found by whoever hears it or is heard by it, and
// one that was replaced by a leader (witness.h). It becomes a new server, which has no vote until
// it is taken in.
Status RaftDriver::check_life(const Sender& sender) {
    if (sender.seen.disk == storage_->identity.node_uuid &&
        went_back(storage_->start, sender.seen)) {
        // A metad that remembers it says it again when it hears this disk.
        const Nanos now = env_.loop.now();
        const bool is_older = sender.seen.life != no_life_after(sender.seen.disk).life;
        if (now - std::exchange(called_older_at_, now) >= kIntroductionHolds) {
            links_.introduce_to(sender.node);
            return Status(Errc::fenced,
                          is_older ? "it takes this disk for an older one; it is asked again"
                                   : "it has taken this member out; it is asked again");
        }
        Status status = is_older && options_.on_put_back ? options_.on_put_back() : Status();
        if (status.is_ok()) status = become_another();
        if (!status.is_ok()) fail(status);
        if (!is_older) {
            group_.note_taken_out();
            return Status(Errc::fenced, "this metad was removed from the group: stop it");
        }
        return Status(Errc::fenced,
                      fmt::format("this disk was replaced or rolled back and cannot vote. If no "
                                  "newer disk exists, run: {}",
                                  readmit_command(options_.node)));
    }
    const Witness* known = others_.find(sender.node);
    if (known == nullptr) return Status();
    if (known->life != sender.start.life) others_.learn_entries(raft_.status());
    if (!went_back(sender.start, *known)) return Status();
    // It may have been restored at another address, where only metads that remember less reach it.
    // The link stays with a member that is still heard.
    const bool is_silent = group_.heard(sender.node, kIntroductionHolds) == nullptr;
    if (is_silent && group_.find(sender.node) != nullptr && !sender.address.empty())
        links_.open(sender.node, AddressSource::peer, sender.address);
    links_.introduce_to(sender.node);  // tells it
    return Status(Errc::fenced, "its disk was rolled back");
}

Status RaftDriver::become_another() {
    raft_.end();
    follow_role();
    fail_waiters(Status(Errc::not_leader, "this metad can no longer vote"));
    snapshots_.give_up(Status(Errc::unavailable));
    LFS_TRY(raft_.become_another());
    follow(raft_.status().membership);
    links_.introduce();
    return Status();
}

void RaftDriver::heard(const Sender& sender) {
    const bool other_disk = group_.introduced(sender);
    const raft::Member* member = group_.find(sender.node);
    links_.heard(sender, member != nullptr && member->disk != sender.disk);
    // Without a leader we may be the one that is wrong about it.
    if (other_disk && leader() && member != nullptr && group_.came_back_empty(*member) &&
        member->role == raft::MemberRole::voter) {
        LFS_LOG(warn,
                "metad {} restarted with a different disk and cannot vote. If the old disk is "
                "permanently lost, run: {}",
                sender.node.value,
                readmit_command(sender.node));
    }
    if (sender.wants_state && member != nullptr && member->disk == sender.disk && ready_ &&
        leadership_->snapshots.offer(sender.node, sender.wants_state)) {
        schedule_work();
    }
    if (sender.peers != 0 && !group_.has_log()) return changes_.try_to_found();
    // So it learns that there is a cluster, or that it is no member any more.
    if (sender.peers != 0 || is_replaced(sender.node)) links_.introduce_to(sender.node);
}

void RaftDriver::unreachable(NodeId node) {
    // Not at once: this may be inside a send, which may be inside a step's work.
    env_.loop.post(lifetime_.guard([this, node] {
        if (!running_) return;
        if (leadership_) leadership_->unreachable(node);
        raft_.step(raft::PeerUnreachable{node});
    }));
}

void RaftDriver::on_request(const Hello& from, RpcRequest request) {
    if (!running_) return request.responder.reply(Status(Errc::unavailable));
    if (request.method != static_cast<uint16_t>(Method::snapshot_piece)) {
        return request.responder.reply(Status(Errc::nosys));
    }
    Result<SnapshotPieceHead> head = decode_piece(request.body, request.payload.view());
    if (!head) return request.responder.reply(head.status());
    Status status = links_.check(from, head->sender, head->to);
    if (status.is_ok()) status = storage_->check_disk(head->sender.cluster, head->to_disk);
    if (status.is_ok() && head->term < term()) status = Status(Errc::stale, "an old leader");
    if (!status.is_ok()) return request.responder.reply(status);
    // Before its own state is given up for one that it cannot read.
    if (head->offset == 0) status = raft_.state().check_snapshot(request.payload.view());
    if (!status.is_ok()) return fail(status.with_context("the state that the leader sends"));
    snapshots_.take(*head, request.payload.view(), request.responder);
}

}  // namespace lumeofs::consensus
