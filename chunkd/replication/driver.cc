// SPDX-License-Identifier: Apache-2.0
#include "chunkd/replication/driver.h"

#include <algorithm>
#include <utility>

#include "chunkd/replication/roles/primaryship.h"
#include "chunkd/store/disk/sharing.h"
#include "common/base/log.h"
#include "common/wire/codec.h"

namespace lumeofs::replication {

namespace {

constexpr size_t kSlowChunksMax = 64;
constexpr Nanos kSlowWriteKept = 30 * kSecond;

void refuse(const ChunkAnswer& answer, Errc errc) {
    wire::ChunkReplyT reply;
    reply.errc = static_cast<uint16_t>(errc);
    answer(std::move(reply), {});
}

}  // namespace

Driver::Driver(Loop& loop, store::ChunkStore& store, Outside& outside, DriverOptions options)
    : loop_(loop),
      store_(store),
      outside_(outside),
      options_(options),
      table_(*this, options.replicas_max),
      repair_(*this, [this](ChunkId chunk) -> Result<BlockRepair::Copy> {
          LFS_ASSIGN(const Replica found, table_.get(chunk));
          const LocalCopy& copy = found->copy();
          if (!copy.has()) return Status(Errc::not_found);
          return BlockRepair::Copy{copy.config(),
                                   copy.applied(),
                                   copy.role() == Role::joiner,
                                   found->following().repair_floor()};
      }) {
    open_outbox();
}

Driver::~Driver() { stop(); }

// Questions of an earlier start are not answered any more.
void Driver::open_outbox() {
    Outbox::Events on;
    on.on_configs = [this](const wire::ConfigReplyT& reply) { adopt_all(reply); };
    on.on_answered = [this](ChunkId chunk, const Status& status) {
        adoptions_.run_in_order(chunk, 0, [this, chunk, status](const Task&) {
            if (const Replica one = table_.find(chunk)) one->requests().metad_answered(status);
            return true;
        });
    };
    on.on_full = [this](ChunkId chunk, bool has_joiner) {
        if (const Replica one = table_.find(chunk)) one->told_full(has_joiner);
    };
    on.on_link_failed = [this](NodeId node) { link_failed(node); };
    on.on_doubts = [this](const std::vector<ChunkId>& chunks) { table_.settle_later(chunks); };
    outbox_ = std::make_shared<Outbox>(*this, std::move(on));
}

void Driver::start(Incarnation incarnation, uint32_t min_write_replicas, ChunkId last_chunk) {
    stop();
    last_chunk_ = last_chunk;
    disk_lost_ = false;
    reported_to_ = {};
    behind_.clear();
    incarnation_ = incarnation;
    min_write_replicas_ = min_write_replicas;
    started_ = true;
    started_at_ = loop_.now();
    table_.open();
    table_.settle_later(chunks_in_doubt());
    for (NodeId node : linked_) outbox_->ask_doubts(node);
}

void Driver::set_min_write_replicas(uint32_t least) {
    if (std::exchange(min_write_replicas_, least) != least)
        LFS_LOG(info, "a write needs {} copies from now on", least);
}

void Driver::stop() {
    started_ = false;
    table_.clear();
    open_outbox();
}

// ----------------------------------------------------------------------------------------- clients

void Driver::write(
    wire::WriteChunkT request, Buffer payload, bool forwarded, Nanos deadline, ChunkAnswer answer) {
    if (!request.grant) return refuse(answer, Errc::corrupt);
    auto grant = from_wire(*request.grant);
    if (!grant.is_ok()) return refuse(answer, Errc::corrupt);
    const uint64_t key = key_of(*request.grant);
    if (inbox_.is_full(key)) return refuse(answer, Errc::busy);
    auto write = std::make_shared<ClientWrite>();
    write->request = std::move(request);
    write->grant = std::move(grant).value();
    write->payload = std::move(payload);
    write->forwarded = forwarded;
    write->deadline = deadline;
    write->answer = std::move(answer);
    inbox_.run(
        write->payload.size(), std::bind_front(&Driver::try_write, this, write, loop_.now()), key);
}

bool Driver::try_write(const std::shared_ptr<ClientWrite>& write, Nanos since, const Task& retry) {
    const store::DiskLoad load = store_.load(write->access().chunk);
    note_write(write->access().chunk, load);
    if (load.stalled) {
        hand_over(*write->request.grant);
        refuse(write->answer, Errc::unavailable);
        return true;
    }
    if (!store_.prepare(write->access(), retry)) return false;
    const Result<Replica> found = table_.get(write->access().chunk);
    if (!found.is_ok()) {
        refuse(write->answer, found.code());
        return true;
    }
    if (*writes_ - *waiting_writes_ >= options_.max_concurrent_writes) {
        want_slot_.push(write->access().owner, retry);
        return false;
    }
    ++*writes_;
    if (write->deadline != 0) write->deadline += loop_.now() - since;  // it was told to wait
    write->answer = [answer = std::move(write->answer),
                     count = writes_,
                     freed = lifetime().guard([this] { slot_freed(); })](wire::ChunkReplyT reply,
                                                                         Buffer bytes) {
        --*count;
        freed();
        answer(std::move(reply), std::move(bytes));
    };
    (*found)->requests().handle(write);
    return true;
}

void Driver::slot_freed() {
    if (want_slot_.empty()) return;
    loop_.post(lifetime().guard([this] {
        while (!want_slot_.empty() &&
               *writes_ - *waiting_writes_ < options_.max_concurrent_writes) {
            want_slot_.pop()();
        }
    }));
}

// Our disk hangs. Errc::gap makes the next member the primary and removes nobody, so a pause of all
// disks costs no replica. Metad ignores it unless we are the primary in this epoch.
void Driver::hand_over(const wire::ChunkGrantT& grant) {
    const ChunkId chunk{grant.chunk};
    if (!started_ || grant.members.size() < 2 || !handed_over_.insert(chunk).second) return;
    outbox_->report(chunk, Epoch{grant.epoch}, {self()}, Errc::gap);
    loop_.after(kRpcTimeout, lifetime().guard([this, chunk] { handed_over_.erase(chunk); }));
}

void Driver::note_write(ChunkId chunk, const store::DiskLoad& load) {
    if (load.slow && slow_writes_.size() < kSlowChunksMax) slow_writes_[chunk] = loop_.now();
}

std::vector<uint64_t> Driver::slow_chunks() {
    std::erase_if(slow_writes_, [this](const auto& write) {
        const Replica replica = table_.find(write.first);
        return loop_.now() - write.second > kSlowWriteKept || !replica ||
               !replica->copy().is_member();
    });
    std::vector<uint64_t> chunks;
    for (const auto& [chunk, time] : slow_writes_) chunks.push_back(chunk.value);
    return chunks;
}

void Driver::report_progress(ChunkId chunk, const Responder& to) {
    to.report_progress([this, chunk, alive = lifetime().watch()] {
        if (alive.expired() || store_.load(chunk).stalled) return false;
        const Replica replica = table_.find(chunk);
        if (!replica) return true;
        const auto lead = replica->primaryship();
        return !replica->requests().waits_for_others() &&
               (!lead || std::ranges::none_of(lead->others(), [](const OtherCopy& other) {
                   return other.failing_since != 0;
               }));
    });
}

void Driver::note_lack(ChunkId chunk, Lack lack) {
    lost_.erase(chunk);
    awaiting_disk_.erase(chunk);
    suspected_.erase(chunk);
    switch (lack) {
        case Lack::none: break;
        case Lack::suspected: suspected_.insert(chunk); break;
        case Lack::disk_missing: awaiting_disk_.insert(chunk); break;
        case Lack::lost: lost_.insert(chunk); break;
    }
}

std::shared_ptr<void> Driver::waiting_place() {
    if (*waiting_writes_ >= options_.max_concurrent_writes) return nullptr;
    ++*waiting_writes_;
    slot_freed();
    return {waiting_writes_.get(), [count = waiting_writes_](void*) { --*count; }};
}

void Driver::read(const wire::ReadChunkT& request, Nanos deadline, ChunkAnswer answer) {
    read_as(request, deadline, std::move(answer));
}

void Driver::extents(const wire::ChunkExtentsT& request, Nanos deadline, ChunkAnswer answer) {
    read_as(request, deadline, std::move(answer));
}

template <typename Request>
void Driver::read_as(const Request& request, Nanos deadline, ChunkAnswer answer) {
    if (!request.grant) return refuse(answer, Errc::corrupt);
    if (request.grant->stripe) return shards_.serve(request, answer);
    auto grant = from_wire(*request.grant);
    if (!grant.is_ok()) return refuse(answer, Errc::corrupt);
    const ChunkId chunk{request.grant->chunk};
    const uint64_t key = key_of(*request.grant);
    const store::DiskLoad load = store_.load(chunk, key);
    if (!load.can_read() && load.stalled && request.settled) hand_over(*request.grant);
    if (!load.can_read()) return refuse(answer, Errc::busy);
    auto read = std::make_shared<ClientRead>();
    read->grant = std::move(grant).value();
    read->session = SessionId{request.session};
    read->reached = from_wire(request.grant->reached.get());
    read->key = key;
    read->offset = request.offset;
    read->length = request.length;
    read->settled = request.settled;
    if constexpr (std::is_same_v<Request, wire::ChunkExtentsT>) {
        read->extents = true;
        read->reserved_too = request.reserved_too;
    } else {
        read->salted = request.salted;
    }
    read->deadline = deadline;
    read->answer = std::move(answer);
    const auto attempt = [this, chunk, read](const Task& retry) {
        if (!store_.prepare({.chunk = chunk, .owner = read->key}, retry)) return false;
        const Result<Replica> found = table_.get(chunk);
        found.is_ok() ? (*found)->requests().handle(read) : refuse(read->answer, found.code());
        return true;
    };
    inbox_.run(0, attempt, key);
}

// ------------------------------------------------------------------------------------- other nodes

// Messages of an earlier start of the same node are late ones.
bool Driver::sender_is_current(NodeId sender, uint64_t incarnation) {
    Incarnation& newest = seen_[sender];
    if (incarnation == 0 || Incarnation{incarnation} < newest) return false;
    newest = Incarnation{incarnation};
    return true;
}

void Driver::on_peer_push(NodeId sender, const RpcPush& push) {
    if (push.method != static_cast<uint16_t>(Method::commit_point) || !started_) return;
    auto message = wire::decode<wire::CommitPoints>(push.body);
    if (!message.is_ok() || !sender_is_current(sender, message->incarnation)) return;
    for (const wire::CommitPoint& point : message->points) {
        // A chunk that is not loaded has nothing in memory that the point could resolve; if it is
        // in doubt it is loaded by the start's background pass.
        if (ChunkReplica* one = find(ChunkId{point.chunk()})) {
            one->following().on_commit_point(sender, from_wire(&point.name()));
        } else if (store_.has(ChunkId{point.chunk()})) {
            inbox_.run(0, [this, sender, point](const Task& retry) {
                if (!store_.prepare({ChunkId{point.chunk()}}, retry)) return false;
                auto loaded = table_.get(ChunkId{point.chunk()});
                if (loaded.is_ok())
                    (*loaded)->following().on_commit_point(sender, from_wire(&point.name()));
                return true;
            });
        }
    }
}

void Driver::peer_up(NodeId node) {
    linked_.insert(node);
    if (!started_) return;
    for (const Replica& one : table_.all()) one->peer_up(node);
    outbox_->ask_doubts(node);
}

void Driver::peer_down(NodeId node) {
    linked_.erase(node);
    relay_.forget(node);
    unlinked_at_[node] = loop_.now();
    link_failed(node);
}

bool Driver::in_reach(NodeId node) const {
    if (linked_.contains(node)) return true;
    const auto it = unlinked_at_.find(node);
    const Nanos since = it == unlinked_at_.end() ? started_at_ : std::max(started_at_, it->second);
    return loop_.now() - since < kDownPatience;
}

// The commit points that were sent to it may not have come, and its disk may lose what it answered.
void Driver::link_failed(NodeId node) {
    for (const Replica& one : table_.all()) one->peer_down(node);
}

std::vector<ChunkId> Driver::chunks_in_doubt() const {
    std::vector<ChunkId> own = store_.chunks_in_doubt();
    std::erase_if(own, [this](ChunkId chunk) { return group_of(chunk) != group(); });
    return own;
}

std::vector<uint64_t> Driver::in_doubt_of(NodeId primary) {
    std::vector<uint64_t> found;
    for (ChunkId chunk : chunks_in_doubt()) {
        if (found.size() >= kListedInDoubt) break;
        auto one = table_.get(chunk);
        if (one.is_ok() && (*one)->config().primary() == primary) found.push_back(chunk.value);
    }
    // Its last answers may rest on bytes that its disk has lost, and nobody here doubts them.
    for (const Replica& one : table_.all()) {
        if (found.size() >= kListedInDoubt) break;
        if (one->doubts(primary)) found.push_back(one->copy().chunk().value);
    }
    return found;
}

void Driver::repair(ChunkId chunk, const std::vector<uint32_t>& blocks, StatusDone done) {
    if (!prepare({chunk}, [=, this] { repair(chunk, blocks, done); })) return;
    if (shards_.has(chunk)) return shards_.heal(chunk, blocks, std::move(done));
    repair_.repair(chunk, blocks, std::move(done));
}

// ------------------------------------------------------------------------------------------- metad

void Driver::fence(const std::vector<uint64_t>& sessions) {
    for (uint64_t session : sessions) fenced_.insert(SessionId{session});
}

bool Driver::pending_fenced() const {
    auto fenced = [this](SessionId session) { return fenced_.contains(session); };
    return table_.any_active(
        [&fenced](const ChunkReplica& one) { return one.has_pending_of(fenced); });
}

void Driver::write_decided() {
    if (write_decided_) write_decided_();
}

void Driver::adopt_all(const wire::ConfigReplyT& reply) {
    for (const auto& grant : reply.grants) {
        if (!grant || grant->stripe) continue;
        const bool goes_on = std::ranges::count(reply.goes_on, grant->chunk) != 0;
        adopt(*grant,
              true,
              {},
              [this,
               goes_on,
               chunk = grant->chunk,
               epoch = grant->epoch,
               reached = from_wire(grant->reached.get())] {
                  if (ChunkReplica* one = find(ChunkId{chunk}))
                      one->told_reached(reached, goes_on ? Epoch{epoch} : Epoch{});
              });
    }
    // Deleted: nobody is to be told of its members any more. Its copy waits for the order [19].
    for (uint64_t chunk : reply.unknown) table_.forget(ChunkId{chunk}, Errc::not_found);
}

void Driver::adopt(const wire::ChunkGrantT& grant, StatusDone done) {
    adopt(grant, true, std::move(done));
}

bool Driver::prepare_cut(ChunkId chunk, const Configuration& config, const Task& retry) {
    if (!store_.prepare({chunk}, retry)) return false;
    if (config.marks.empty()) return true;
    const Result<store::ChunkMeta> meta = store_.meta(chunk);
    const auto cut = meta ? shrink_step(config.marks, meta->epoch) : std::nullopt;
    return !cut || store_.prepare({chunk, cut->truncate_to, kChunkSize, Use::change}, retry);
}

// `then` runs when the configuration is in force here, and `done` when it is durable.
void Driver::adopt(const wire::ChunkGrantT& grant, bool from_metad, StatusDone done, Task then) {
    const ChunkId chunk{grant.chunk};
    const Epoch epoch{grant.epoch};
    behind_[chunk] = std::max(behind_[chunk], epoch);
    adopting_.insert(chunk);
    adoptions_.run_in_order(
        chunk, 0, [=, this, config = from_wire(grant), start = incarnation_](const Task& retry) {
            if (config.is_ok() && !prepare_cut(chunk, *config, retry)) return false;
            adopting_.erase(adopting_.find(chunk));
            if (start != incarnation_) {  // metad tells the new start what holds now
                if (done) done(Status(Errc::canceled));
                return true;
            }
            auto one = config.is_ok() ? table_.get(chunk) : Result<Replica>(config.status());
            if (one.is_ok()) (*one)->adopt(*config, from_metad, done);
            Epoch& wanted = behind_[chunk];
            wanted = std::max(wanted, epoch);
            if (one.is_ok() && (*one)->config().epoch >= wanted) behind_.erase(chunk);
            if (!one.is_ok() && done) done(one.status());
            if (then) then();
            return true;
        });
}

void Driver::fill_joiner(const wire::ChunkGrantT& grant, NodeId joiner, StatusDone done) {
    adopt(
        grant,
        [this, chunk = ChunkId{grant.chunk}, joiner, done = std::move(done)](const Status& status) {
            ChunkReplica* one = find(chunk);
            if (status.is_ok() && one != nullptr) one->fill_joiner(joiner);
            if (done) done(status);
        });
}

// The order is repeated as it was given: about a joiner, others know better by now.
void Driver::check_copies(const wire::ChunkGrantT& grant, StatusDone done) {
    adopt(grant,
          false,
          [this, chunk = ChunkId{grant.chunk}, done = std::move(done)](const Status& status) {
              ChunkReplica* one = find(chunk);
              if (!status.is_ok() || one == nullptr) {
                  return done(status.is_ok() ? Status(Errc::canceled) : status);
              }
              one->check_copies(done);
          });
}

// As after a restart without them, but that their configurations are known: where we are the
// primary, the others are asked, have a copy, and metad is told that we have none.
void Driver::disk_failed() {
    disk_lost_ = true;
    for (const Replica& gone : table_.all()) {
        const ChunkId chunk = gone->copy().chunk();
        if (!gone->copy().has() || store_.has(chunk)) continue;
        table_.forget(chunk, Errc::io);
        auto one = table_.get(chunk);
        if (one.is_ok()) (*one)->adopt(gone->config(), false, {});
    }
}

// A copy that was written off while we were away goes by the epoch that it had then, although we
// have heard of later ones. A node that was given a copy again since keeps it: the order is late.
void Driver::remove_chunk(ChunkId chunk, Epoch epoch, StatusDone done) {
    if (group_of(chunk) != group()) return done(Status(Errc::inval, "a chunk of another volume"));
    after_earlier_orders(chunk, [=, this] { remove_now(chunk, epoch, done); });
}

void Driver::after_earlier_orders(ChunkId chunk, Task order) {
    adoptions_.run_in_order(chunk, 0, [this, chunk, order = std::move(order)](const Task& retry) {
        if (!store_.prepare({chunk}, retry)) return false;
        order();
        return true;
    });
}

void Driver::mend_shard(const ShardOrder& order, CountDone done) {
    after_earlier_orders(order.stripe.id, [=, this] { shards_.mend(order, done); });
}

void Driver::measure_sharing(ChunkId chunk, const CountDone& done) {
    if (!store_.has(chunk) || store_.load(chunk).stalled) return done(Status(Errc::unavailable));
    if (prepare(in_background(chunk, 0, kBlocksPerChunk, Use::tables),
                [=, this] { measure_sharing(chunk, done); }))
        done(static_cast<uint32_t>(store::Sharing::share(store_, chunk) * 1e6));
}

void Driver::remove_now(ChunkId chunk, Epoch epoch, const StatusDone& done) {
    if (shards_.has(chunk)) return shards_.remove(chunk, done);
    table_.note_removed(chunk, epoch);
    if (!store_.has(chunk)) {
        table_.forget(chunk, Errc::not_found);
        return done(Status());
    }
    auto one = table_.get(chunk);
    if (!one.is_ok()) return done(one.status());
    const Configuration& config = (*one)->config();
    const bool ours = config.is_member(self()) || config.joiner == self();
    if (config.epoch > epoch && ours) {
        return done(Status(Errc::conflict, "our copy is newer than the order"));
    }
    table_.forget(chunk, Errc::not_found);
    const Status status = store_.remove(chunk, done);
    if (!status.is_ok()) done(status);
}

}  // namespace lumeofs::replication
