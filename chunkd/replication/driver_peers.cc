// SPDX-License-Identifier: Apache-2.0
// The Driver's handling of requests from other chunkds.
#include "chunkd/replication/driver.h"
#include "common/wire/codec.h"

namespace lumeofs::replication {
namespace {

constexpr uint64_t kGatherReplyBytes = 1u << 20;

store::Access access_for(const wire::ReplicateT& message) {
    return {.chunk = ChunkId{message.config->chunk},
            .offset = message.offset,
            .length = message.length,
            .use = message.kind == wire::WriteKind::zero ? Use::change : Use::write,
            .origin = ChunkId{message.origin},
            .plain = message.origin != 0 && !message.salted ? std::span(message.checksums)
                                                            : std::span<const uint64_t>(),
            .owner = message.session,
            .admitted = message.fill == 0};
}

store::Access access_for(const wire::CopyBlocksT& message) {
    store::Access access = in_background(
        ChunkId{message.config->chunk}, message.first, message.checksums.size(), Use::write);
    if (message.relative) {
        access.origin = ChunkId{message.relative->chunk()};
    } else {
        access.plain = message.checksums;
    }
    return access;
}

store::Access access_for(const wire::CompareBlocksT& message) {
    return {ChunkId{message.config->chunk},
            message.first * kBlockSize,
            message.count * kBlockSize,
            message.want_data ? Use::read : Use::tables};
}

// Unlike Errc::timeout, this does not make metad suspect the link.
Status disk_hangs() { return Status(Errc::timedout, "the disk does not respond"); }

}  // namespace

void Driver::gather_one(NodeId sender,
                        Incarnation start,
                        const wire::ChunkGrantT* grant,
                        const std::function<void(wire::GatheredChunkT)>& answer) {
    const auto fail = [answer](const Status& why) {
        wire::GatheredChunkT refusal;
        refusal.errc = static_cast<uint16_t>(why.code());
        answer(std::move(refusal));
    };
    if (grant == nullptr) return fail(Status(Errc::corrupt));
    const Result<Configuration> config = from_wire(*grant);
    const ChunkId chunk{grant->chunk};
    if (!config.is_ok()) return fail(config.status());
    if (store_.load(chunk).stalled) return fail(disk_hangs());
    peer_inbox_.run_in_order(chunk, 0, [=, this](const Task& retry) {
        if (!prepare_cut(chunk, *config, retry)) return false;
        const Result<Replica> one = table_.get(chunk);
        if (!one.is_ok()) return fail(one.status()), true;
        (*one)->requests().after_metad(
            config->epoch, [=] { (*one)->following().on_gather(sender, start, *config, answer); });
        return true;
    });
}

// `Table` is the request, whose config names the chunk.
template <typename Table, typename Act>
void Driver::with_chunk(NodeId sender, RpcRequest request, Act act) {
    constexpr bool kIsWrite = std::is_same_v<Table, wire::Replicate>;
    const Responder to = request.responder;
    auto decoded = wire::decode<Table>(request.body);
    if (!decoded.is_ok()) return to.reply(decoded.status());
    if (!decoded->config) return to.reply(Status(Errc::corrupt, "no configuration"));
    const auto message = std::make_shared<typename Table::NativeTableType>(std::move(*decoded));
    const ChunkId chunk{message->config->chunk};
    const store::DiskLoad load = store_.load(chunk);
    if constexpr (kIsWrite) {
        relay_.pass_on(*message, request.payload);
        if (message->payload_only) {
            relay_.receive(sender, *message, std::move(request.payload));
            return to.reply_ok();
        }
        note_write(chunk, load);
    }
    if (!sender_is_current(sender, message->incarnation))
        return to.reply(Status(Errc::fenced, "a later start of your node is known here"));
    const Result<Configuration> config = from_wire(*message->config);
    if (!config.is_ok()) return to.reply(config.status());
    if (load.stalled) return to.reply(disk_hangs());
    if (peer_inbox_.is_full()) return to.reply(Status(Errc::busy, "too many requests wait"));
    to.report_progress([this, chunk, alive = lifetime().watch()] {
        return !alive.expired() && !store_.load(chunk).stalled;
    });
    const uint64_t bytes = request.payload.size();
    peer_inbox_.run_in_order(
        chunk,
        bytes,
        [=, this, payload = std::move(request.payload), since = loop_.now()](
            const Task& retry) mutable {
            if constexpr (kIsWrite) {
                if (message->relayed_by != 0 && payload.empty()) {
                    const auto relayed = relay_.take(*message, since, retry);
                    if (!relayed) return false;
                    if (!relayed->is_ok()) return to.reply(relayed->status()), true;
                    payload = **relayed;
                }
            }
            store::Access access = access_for(*message);
            access.storage_class = config->storage_class;
            // The checksums of a replica in doubt are verified against its blocks.
            if (access.use == Use::tables && store_.doubt(chunk) == store::Doubt::all)
                access.use = Use::read;
            if (store_.load(chunk).stalled) return to.reply(disk_hangs()), true;
            if (!prepare_cut(chunk, *config, retry) || !store_.prepare(access, retry)) return false;
            const Result<Replica> one = table_.get(chunk);
            if (!one.is_ok()) return to.reply(one.status()), true;
            (*one)->requests().after_metad(config->epoch,
                                           [=] { act(**one, *config, *message, payload); });
            return true;
        });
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
    std::vector<ChunkId> chunks;
    for (size_t i = 0; i < message.configs.size(); ++i) {
        open->reply.chunks[i] = std::make_unique<wire::GatheredChunkT>();
        if (message.configs[i]) chunks.emplace_back(message.configs[i]->chunk);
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
        gather_one(sender, Incarnation{message.incarnation}, message.configs[i].get(), gathered);
    }
    open->to.report_progress([this, chunks, alive = lifetime().watch()] {
        return !alive.expired() && std::ranges::none_of(chunks, [this](ChunkId chunk) {
            return store_.load(chunk).stalled;
        });
    });
    finish_one();
}

void Driver::on_peer_request(NodeId sender, RpcRequest request) {
    const Responder to = request.responder;
    if (!started_) return to.reply(Status(Errc::unavailable, "this chunkd is not registered yet"));
    auto replica_answer = [to](const wire::ReplicaReplyT& reply, const Buffer&) {
        to.reply_ok(wire::encode<wire::ReplicaReply>(reply));
    };
    auto compare_answer = [to](const wire::CompareReplyT& reply, Buffer payload) {
        to.reply_ok(wire::encode<wire::CompareReply>(reply), std::move(payload));
    };
    switch (static_cast<Method>(request.method)) {
        case Method::replicate:
            return with_chunk<wire::Replicate>(
                sender, std::move(request), [=](ChunkReplica& one, const auto&... parts) {
                    one.following().on_replicate(sender, parts..., replica_answer);
                });
        case Method::copy_blocks:
            return with_chunk<wire::CopyBlocks>(
                sender, std::move(request), [=](ChunkReplica& one, const auto&... parts) {
                    one.following().on_copy(sender, parts..., replica_answer);
                });
        case Method::compare_blocks:
            return with_chunk<wire::CompareBlocks>(
                sender,
                std::move(request),
                [=](ChunkReplica& one, const auto& config, const auto& message, const Buffer&) {
                    one.on_compare(sender, config, message, compare_answer);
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

}  // namespace lumeofs::replication
