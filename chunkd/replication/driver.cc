// SPDX-License-Identifier: Apache-2.0
#include "chunkd/replication/driver.h"

#include <algorithm>
#include <utility>

#include "chunkd/replication/other_copy.h"
#include "common/base/log.h"
#include "common/base/planted_bug.h"
#include "common/wire/codec.h"

namespace lumeofs::replication {

namespace {

constexpr uint64_t kGatherReplyBytes = 1u << 20;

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
          return BlockRepair::Copy{copy.config(), copy.applied(), copy.role() == Role::joiner};
      }) {
    open_outbox();
}

Driver::~Driver() { stop(); }

// Questions of an earlier start are not answered any more.
void Driver::open_outbox() {
    Outbox::Events on;
    on.on_configs = [this](const wire::ConfigReplyT& reply) { adopt_all(reply); };
    on.on_answered = [this](ChunkId chunk, const Status& status) {
        if (const Replica one = table_.find(chunk)) one->requests().metad_answered(status);
    };
    on.on_full = [this](ChunkId chunk) {
        if (const Replica one = table_.find(chunk)) one->told_full();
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

bool Driver::quiet() const {
    const auto all = table_.all();
    return *writes_ == 0 &&
           std::all_of(all.begin(), all.end(), [](const Replica& one) { return one->idle(); });
}

// ----------------------------------------------------------------------------------------- clients

void Driver::write(
    wire::WriteChunkT request, Buffer payload, bool forwarded, Nanos deadline, ChunkAnswer answer) {
    if (!request.grant) return refuse(answer, Errc::corrupt);
    auto grant = from_wire(*request.grant);
    if (!grant.is_ok()) return refuse(answer, Errc::corrupt);
    auto found = table_.get(ChunkId{request.grant->chunk});
    if (!found.is_ok()) return refuse(answer, found.code());
    if (*writes_ - *waiting_writes_ >= options_.max_concurrent_writes) {
        return refuse(answer, Errc::busy);
    }
    ++*writes_;
    auto write = std::make_shared<ClientWrite>();
    write->request = std::move(request);
    write->grant = std::move(grant).value();
    write->payload = std::move(payload);
    write->forwarded = forwarded;
    write->deadline = deadline;
    write->answer = [answer = std::move(answer), count = writes_](wire::ChunkReplyT reply,
                                                                  Buffer bytes) {
        --*count;
        answer(std::move(reply), std::move(bytes));
    };
    (*found)->requests().handle(write);
}

void Driver::note_lost(ChunkId chunk, bool lost) {
    if (lost) {
        lost_.insert(chunk);
    } else {
        lost_.erase(chunk);
    }
}

std::shared_ptr<void> Driver::waiting_place() {
    if (*waiting_writes_ >= options_.max_concurrent_writes) return nullptr;
    ++*waiting_writes_;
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
    auto found = table_.get(ChunkId{request.grant->chunk});
    if (!found.is_ok()) return refuse(answer, found.code());
    auto read = std::make_shared<ClientRead>();
    read->grant = std::move(grant).value();
    read->session = SessionId{request.session};
    read->reached = from_wire(request.grant->reached.get());
    read->offset = request.offset;
    read->length = request.length;
    read->settled = request.settled;
    if constexpr (std::is_same_v<Request, wire::ChunkExtentsT>) {
        read->extents = true;
        read->reserved_too = request.reserved_too;
    }
    read->deadline = deadline;
    read->answer = std::move(answer);
    (*found)->requests().handle(read);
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
            auto loaded = table_.get(ChunkId{point.chunk()});
            if (loaded.is_ok())
                (*loaded)->following().on_commit_point(sender, from_wire(&point.name()));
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

void Driver::answer_gather(NodeId sender, const wire::GatherT& message, Responder to) {
    // Answers come as the disk makes them durable; the last one sends the reply.
    struct Open {
        wire::GatherReplyT reply;
        size_t missing = 0;
        uint64_t bytes = 0;
        Responder to;
    };
    auto open = std::make_shared<Open>();
    open->to = std::move(to);
    open->missing = message.configs.size() + 1;
    open->reply.free_bytes = free_bytes();
    open->reply.chunks.resize(message.configs.size());
    if (message.list_in_doubt) open->reply.in_doubt = in_doubt_of(sender);
    auto finish_one = [open] {
        if (--open->missing == 0) open->to.reply_ok(wire::encode<wire::GatherReply>(open->reply));
    };
    for (size_t i = 0; i < message.configs.size(); ++i) {
        open->reply.chunks[i] = std::make_unique<wire::GatheredChunkT>();
        wire::GatheredChunkT& slot = *open->reply.chunks[i];
        slot.errc = static_cast<uint16_t>(Errc::corrupt);
        auto config = message.configs[i] ? from_wire(*message.configs[i])
                                         : Result<Configuration>(Errc::corrupt);
        auto one = config.is_ok() ? table_.get(ChunkId{message.configs[i]->chunk})
                                  : Result<Replica>(config.status());
        if (!one.is_ok()) {
            slot.errc = static_cast<uint16_t>(one.code());
            finish_one();
            continue;
        }
        const auto gathered = [open, i, finish_one](wire::GatheredChunkT chunk) {
            open->bytes += 100 + 64 * chunk.in_doubt.size();
            if (open->bytes > kGatherReplyBytes && i > 0) {
                // Too much for one message: asked again on its own.
                chunk.in_doubt.clear();
                chunk.errc = static_cast<uint16_t>(Errc::busy);
            }
            *open->reply.chunks[i] = std::move(chunk);
            finish_one();
        };
        const Incarnation start{message.incarnation};
        (*one)->requests().after_metad(config->epoch, [=, one = *one, config = *config] {
            one->following().on_gather(sender, start, config, gathered);
        });
    }
    finish_one();
}

void Driver::on_peer_request(NodeId sender, RpcRequest request) {
    const Responder to = request.responder;
    if (!started_) return to.reply(Status(Errc::unavailable, "this chunkd is not registered yet"));
    // `Table` is the request, its config names the chunk; `act` gets both.
    auto with_chunk = [&](auto message, auto&& act) {
        if (!message.is_ok()) return to.reply(message.status());
        if (!message->config) return to.reply(Status(Errc::corrupt, "no configuration"));
        if (!sender_is_current(sender, message->incarnation)) {
            return to.reply(Status(Errc::fenced, "a later start of your node is known here"));
        }
        auto config = from_wire(*message->config);
        if (!config.is_ok()) return to.reply(config.status());
        auto one = table_.get(ChunkId{message->config->chunk});
        if (!one.is_ok()) return to.reply(one.status());
        if (options_.believes_peers || config->epoch <= (*one)->config().epoch)
            return act(**one, *config, *message);
        (*one)->requests().after_metad(config->epoch,
                                       [act, one = *one, config = *config, message = *message] {
                                           act(*one, config, message);
                                       });
    };
    auto replica_answer = [to](const wire::ReplicaReplyT& reply, const Buffer&) {
        to.reply_ok(wire::encode<wire::ReplicaReply>(reply));
    };
    switch (static_cast<Method>(request.method)) {
        case Method::replicate:
            return with_chunk(
                wire::decode<wire::Replicate>(request.body),
                [=, payload = std::move(request.payload)](
                    ChunkReplica& one, const Configuration& config, const auto& message) {
                    one.following().on_replicate(sender, config, message, payload, replica_answer);
                });
        case Method::copy_blocks:
            return with_chunk(
                wire::decode<wire::CopyBlocks>(request.body),
                [=, payload = std::move(request.payload)](
                    ChunkReplica& one, const Configuration& config, const auto& message) {
                    one.following().on_copy(sender, config, message, payload, replica_answer);
                });
        case Method::compare_blocks:
            return with_chunk(
                wire::decode<wire::CompareBlocks>(request.body),
                [=](ChunkReplica& one, const Configuration& config, const auto& message) {
                    one.on_compare(sender,
                                   config,
                                   message,
                                   [to](const wire::CompareReplyT& reply, Buffer payload) {
                                       to.reply_ok(wire::encode<wire::CompareReply>(reply),
                                                   std::move(payload));
                                   });
                });
        case Method::gather: {
            auto message = wire::decode<wire::Gather>(request.body);
            if (!message.is_ok()) return to.reply(message.status());
            if (!sender_is_current(sender, message->incarnation)) {
                return to.reply(Status(Errc::fenced, "a later start of your node is known here"));
            }
            if (message->configs.size() > kGathersPerMessage) {
                return to.reply(Status(Errc::toobig, "too many chunks in one gather"));
            }
            return answer_gather(sender, *message, to);
        }
        case Method::read_shard:
        case Method::put_shard: return shards_.on_request(std::move(request));
        case Method::mutation:
        case Method::query:
        case Method::session:
        case Method::recall:
        case Method::leader_hello:
        case Method::node:
        case Method::admin:
        case Method::write_chunk:
        case Method::read_chunk:
        case Method::chunk_extents:
        case Method::commit_point:
        case Method::adopt_config:
        case Method::open_lane:
        case Method::lanes:
        case Method::raft:
        case Method::snapshot_piece: break;
    }
    to.reply(Status(Errc::nosys, "not a request between chunkds"));
}

void Driver::repair(ChunkId chunk, const std::vector<uint32_t>& blocks, StatusDone done) {
    if (shards_.has(chunk)) return shards_.heal(chunk, blocks, std::move(done));
    repair_.repair(chunk, blocks, std::move(done));
}

// ------------------------------------------------------------------------------------------- metad

void Driver::fence(const std::vector<uint64_t>& sessions) {
    for (uint64_t session : sessions) fenced_.insert(SessionId{session});
}

bool Driver::pending_fenced() const {
    if (planted_bug("chunkd.ignore_fence")) return false;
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
        adopt(*grant, {});
        ChunkReplica* one = find(ChunkId{grant->chunk});
        const bool goes_on = std::find(reply.goes_on.begin(), reply.goes_on.end(), grant->chunk) !=
                             reply.goes_on.end();
        if (one != nullptr) {
            one->told_reached(from_wire(grant->reached.get()),
                              goes_on ? Epoch{grant->epoch} : Epoch{});
        }
    }
    // Deleted: nobody is to be told of its members any more. Its copy waits for the order [19].
    for (uint64_t chunk : reply.unknown) table_.forget(ChunkId{chunk}, Errc::not_found);
}

void Driver::adopt(const wire::ChunkGrantT& grant, StatusDone done) {
    adopt(grant, true, std::move(done));
}

void Driver::adopt(const wire::ChunkGrantT& grant, bool from_metad, StatusDone done) {
    auto config = from_wire(grant);
    auto one = config.is_ok() ? table_.get(ChunkId{grant.chunk}) : Result<Replica>(config.status());
    if (one.is_ok()) (*one)->adopt(*config, from_metad, done);
    Epoch& wanted = behind_[ChunkId{grant.chunk}];
    wanted = std::max(wanted, Epoch{grant.epoch});
    if (one.is_ok() && (*one)->config().epoch >= wanted) behind_.erase(ChunkId{grant.chunk});
    if (!one.is_ok() && done) done(one.status());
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
