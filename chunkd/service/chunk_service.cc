// SPDX-License-Identifier: Apache-2.0
#include "chunkd/service/chunk_service.h"

#include "common/wire/codec.h"

namespace lumeofs::chunkd {

namespace {

template <typename Message>
replication::ChunkAnswer answer_to(const RpcRequest& request,
                                   RequestStats& stats,
                                   std::string_view operation,
                                   const Message& message) {
    const Trace trace = stats.begin(operation, {}, InodeId{message.grant ? message.grant->ino : 0});
    return [to = request.responder, &stats, trace, written = request.payload.size()](
               const wire::ChunkReplyT& reply, Buffer payload) {
        stats.end(trace,
                  written > 0 ? &TimeParts::peers : &TimeParts::queue,
                  !is_failure(static_cast<Errc>(reply.errc)),
                  written + payload.size());
        to.reply_ok(wire::encode<wire::ChunkReply>(reply), std::move(payload));
    };
}

// Clients use more disks at once only if their transfers wait for disks, and not for a link.
// So a request's time here counts only as far as the disks have worked meanwhile.
replication::ChunkAnswer with_load(replication::Driver& driver, replication::ChunkAnswer answer) {
    const Nanos began = driver.loop().now(), worked_before = driver.store().disk_time();
    return [=, &loop = driver.loop(), &store = driver.store(), answer = std::move(answer)](
               wire::ChunkReplyT reply, Buffer payload) {
        if (reply.errc == 0) {
            const Nanos waited = std::min(loop.now() - began, store.disk_time() - worked_before);
            reply.service_us = static_cast<uint32_t>(std::max<Nanos>(waited, 0) / kMicrosecond);
            reply.disks = static_cast<uint16_t>(store.disks_in_use());
        }
        answer(std::move(reply), std::move(payload));
    };
}

// Answers what is not to be served.
template <typename Message>
bool is_admitted(Admission& admission,
                 const Hello& peer,
                 const Result<Message>& message,
                 const Responder& to) {
    constexpr bool kWrites = std::is_same_v<Message, wire::WriteChunkT>;
    Status status = message.status();
    if (message &&
        !admission.allows(
            peer,
            {message->grant.get(), message->session, message->offset, message->length, kWrites})) {
        status = Status(Errc::no_capability);
    }
    if (!status.is_ok()) to.reply(status);
    return status.is_ok();
}

}  // namespace

void serve_request(replication::Driver& driver,
                   Admission& admission,
                   RequestStats& stats,
                   const Hello& peer,
                   RpcRequest request) {
    const Responder to = request.responder;
    switch (static_cast<Method>(request.method)) {
        case Method::write_chunk: {
            auto message = wire::decode<wire::WriteChunk>(request.body);
            if (!is_admitted(admission, peer, message, to)) return;
            if (message->grant) driver.report_progress(ChunkId{message->grant->chunk}, to);
            auto answer = with_load(driver, answer_to(request, stats, "write", *message));
            return driver.write(std::move(message).value(),
                                std::move(request.payload),
                                peer.role == Role::chunkd,
                                request.deadline,
                                std::move(answer));
        }
        case Method::read_chunk: {
            auto message = wire::decode<wire::ReadChunk>(request.body);
            if (!is_admitted(admission, peer, message, to)) return;
            if (message->grant) driver.report_progress(ChunkId{message->grant->chunk}, to);
            auto answer = with_load(driver, answer_to(request, stats, "read", *message));
            if (message->sums_only)
                answer = [answer](auto reply, const Buffer&) { answer(std::move(reply), {}); };
            return driver.read(*message, request.deadline, std::move(answer));
        }
        case Method::chunk_extents: {
            auto message = wire::decode<wire::ChunkExtents>(request.body);
            if (!is_admitted(admission, peer, message, to)) return;
            return driver.extents(
                *message, request.deadline, answer_to(request, stats, "extents", *message));
        }
        case Method::replicate:
        case Method::gather:
        case Method::copy_blocks:
        case Method::compare_blocks:
        case Method::read_shard:
        case Method::put_shard: return driver.on_peer_request(peer.node, std::move(request));
        case Method::mutation:
        case Method::query:
        case Method::session:
        case Method::recall:
        case Method::leader_hello:
        case Method::node:
        case Method::admin:
        case Method::commit_point:
        case Method::adopt_config:
        case Method::open_lane:
        case Method::lanes:
        case Method::raft:
        case Method::snapshot_piece: break;
    }
    to.reply(Status(Errc::nosys, "a chunkd does not answer this"));
}

}  // namespace lumeofs::chunkd
