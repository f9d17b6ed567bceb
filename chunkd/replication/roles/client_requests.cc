// SPDX-License-Identifier: Apache-2.0
#include "chunkd/replication/roles/client_requests.h"

#include <algorithm>

#include "chunkd/replication/base/slices.h"
#include "chunkd/replication/roles/chunk_replica.h"
#include "chunkd/replication/roles/primaryship.h"
#include "common/base/planted_bug.h"
#include "common/wire/codec.h"
#include "common/wire/pieces.h"

namespace lumeofs::replication {
namespace {

constexpr size_t kWaitingMax = 1024;
// A recovery that takes longer lacks a member. The last copy of a snapshot is read all the same.
constexpr Nanos kRecoveryPatience = kSecond;

}  // namespace

void WaitingList::run(bool expired) {
    if (list_.empty()) return;  // a new deque allocates
    for (auto& [deadline, task] : std::exchange(list_, {})) task(expired);
}

void WaitingList::expire(Nanos now) {
    if (list_.empty()) return;
    WaitingList late;
    for (auto& one : std::exchange(list_, {})) {
        const bool over = one.first != 0 && one.first <= now;
        (over ? late : *this).list_.push_back(std::move(one));
    }
    late.run(true);
}

// ----------------------------------------------------------------------------------------- waiting

template <typename Request>
WaitingList::Task ClientRequests::again(std::shared_ptr<Request> request) {
    return [this, self = replica_.shared_from_this(), request](bool expired) {
        if (expired) return answer(request->answer, Errc::unavailable);
        handle(request);
    };
}

// After the wait, lease, epoch and fence are checked again.
template <typename Request>
bool ClientRequests::prepare(const store::Access& access, const std::shared_ptr<Request>& request) {
    const bool ready = host_.prepare(access, [this, self = replica_.shared_from_this(), request] {
        --preparing_;
        handle(request);
    });
    if (!ready) ++preparing_;
    return ready;
}

void ClientRequests::wait(Nanos deadline, WaitingList::Task task) {
    waiting_.add(deadline, std::move(task));
    host_.wake(copy_.chunk());
}

void ClientRequests::wait(const std::shared_ptr<ClientWrite>& write) {
    write->place = host_.waiting_place();
    if (!write->place) return answer(write->answer, Errc::busy);
    wait(write->deadline, [write, retry = again(write)](bool expired) {
        write->place.reset();
        retry(expired);
    });
}

// Questions of many chunks go together in one message.
template <typename Request>
void ClientRequests::ask_metad(const std::shared_ptr<Request>& request) {
    if (planted_bug("chunkd.believe_clients")) replica_.adopt(request->grant, false, {});
    // Metad does not know that epoch either: who names it may ask for a grant again.
    if (request->asked == copy_.config().epoch) {
        return answer(request->answer, Errc::stale_epoch);
    }
    request->asked = copy_.config().epoch;
    if (asking_.size() >= kWaitingMax) return answer(request->answer, Errc::unavailable);
    asking_.add(request->deadline, again(request));
    host_.wake(copy_.chunk());
    if (asking_.size() == 1) host_.outbox().ask_config(copy_.chunk());
}

void ClientRequests::after_metad(Epoch named, Task go) {
    if (host_.believes_peers() || named <= copy_.config().epoch || asking_.size() >= kWaitingMax)
        return go();
    asking_.add(host_.loop().now() + kRpcTimeout,
                [go = std::move(go), self = replica_.shared_from_this()](bool) { go(); });
    host_.wake(copy_.chunk());
    host_.outbox().ask_config(copy_.chunk());
}

void ClientRequests::run_waiting(bool expired) {
    waiting_.run(expired);
    settling_.run(expired);
}

void ClientRequests::tick(Nanos now) {
    waiting_.expire(now);
    asking_.expire(now);
    settling_.expire(now);
    settling_.run(false);
}

// ----------------------------------------------------------------------------------------- answers

void ClientRequests::answer(const ChunkAnswer& to, Errc errc, bool send_config) const {
    wire::ChunkReplyT reply;
    reply.errc = static_cast<uint16_t>(errc);
    reply.free_bytes = replica_.least_room();
    if (send_config) reply.grant = copy_.grant();
    to(std::move(reply), {});
}

wire::ChunkReplyT ClientRequests::ok_reply() const {
    wire::ChunkReplyT reply;
    reply.free_bytes = replica_.least_room();
    // A writer tells metad how far the chunk has got.
    reply.commit_point = to_wire_ptr(copy_.commit_point());
    return reply;
}

void ClientRequests::answer_ok(const ChunkAnswer& to) const {
    wire::ChunkReplyT reply = ok_reply();
    const auto blocks = host_.store().used_blocks(copy_.chunk());
    reply.blocks = blocks ? *blocks : uint32_t{kBlocksPerChunk};  // too few would look like holes
    to(std::move(reply), {});
}

void ClientRequests::redirect(const ChunkAnswer& to) const {
    ++host_.stats().redirects;
    wire::ChunkReplyT reply = ok_reply();
    reply.errc = static_cast<uint16_t>(Errc::not_member);
    reply.redirect = copy_.config().primary().value;
    to(std::move(reply), {});
}

OwnFacts ClientRequests::own_facts(SessionId session) const {
    OwnFacts own = copy_.facts(session);
    own.given_up = replica_.is_given_up();
    return own;
}

// ------------------------------------------------------------------------------------------ writes

WriteFacts ClientRequests::facts(const ClientWrite& write) const {
    const wire::WriteChunkT& request = write.request;
    WriteFacts facts;
    facts.grant = &write.grant;
    facts.range = {request.offset, request.length};
    facts.write_limit = request.grant->write_limit;
    facts.grant_is_of_session =
        request.session != 0 &&
        (request.grant->session == request.session || request.grant->session == 0);
    facts.data = request.kind == wire::WriteKind::data;
    facts.payload_bytes = write.payload.size();
    facts.checksum_count = request.checksums.size();
    facts.forwarded = write.forwarded;
    facts.write_no = request.write_no;
    facts.lowest_outstanding = request.lowest_outstanding;
    facts.full_up = waiting_.size() >= kWaitingMax;
    if (const auto lead = replica_.primaryship()) lead->add_facts(write, &facts);
    return facts;
}

void ClientRequests::handle(const std::shared_ptr<ClientWrite>& write) {
    const auto lead = replica_.primaryship();
    const Plan<WriteStep> plan =
        plan_write(own_facts(SessionId{write->request.session}), facts(*write));
    switch (plan.step) {
        case WriteStep::ask:
            // Metad has told that epoch, and there is no room to write it down.
            if (write->asked == copy_.config().epoch && copy_.trouble.why == Errc::nospc) {
                return answer(write->answer, Errc::nospc);
            }
            return ask_metad(write);
        case WriteStep::forward: return forward(write);
        case WriteStep::redirect: return redirect(write->answer);
        case WriteStep::wait:
            if (lead->room().none_to_settle()) return answer(write->answer, Errc::nospc);
            if (lead->cloning() && lead->cloning()->obstacle() != Errc::ok)
                return answer(write->answer, lead->cloning()->obstacle());
            return wait(write);
        case WriteStep::find_room: return lead->room().find(write);
        case WriteStep::done_already: return answer_ok(write->answer);
        case WriteStep::join: return lead->join(write);
        case WriteStep::accept:
            if (prepare(write->access(), write)) lead->accept(write);
            return;
        case WriteStep::refuse: return answer(write->answer, plan.errc, plan.send_config);
    }
}

void ClientRequests::forward(const std::shared_ptr<ClientWrite>& write) {
    Nanos timeout = kRpcTimeout;
    if (write->deadline != 0) {
        timeout = std::clamp<Nanos>(write->deadline - host_.loop().now(), 1, kRpcTimeout);
    }
    host_.outside().call_node(
        copy_.config().primary(),
        Method::write_chunk,
        wire::encode<wire::WriteChunk>(write->request),
        write->payload,
        timeout,
        [this, self = replica_.shared_from_this(), write](const RpcReply& rpc) {
            auto reply = rpc.status.is_ok() ? wire::decode<wire::ChunkReply>(rpc.body)
                                            : Result<wire::ChunkReplyT>(rpc.status);
            // The effect is unknown: the client repeats it.
            if (!reply.is_ok()) return answer(write->answer, Errc::unavailable);
            write->answer(std::move(reply).value(), {});
        });
}

// ------------------------------------------------------------------------------------------- reads

// A clone may share the chunk of a snapshot. Its reads spread over all members, unless a writer
// may have crashed: only the primary knows whether that left a write on some of them.
bool ClientRequests::must_settle(const ClientRead& read) const {
    if (read.settled || read.grant.state != wire::ChunkState::sealed) return read.settled;
    if (!read.session || copy_.role() == Role::serving) return false;
    // A replica that lacks a crashed client's first write does not know that writer.
    if (host_.fence_count() > 0) {
        const auto lead = replica_.primaryship();
        if (!lead) return !replica_.confirmation().matches_primary();
        if (copy_.whole() && !replica_.is_given_up() && !lead->room().is_stuck()) return true;
    }
    const auto writers = host_.store().session_writes(copy_.chunk());
    return writers && !writers->empty() && host_.session_fenced(writers->back().session);
}

ReadFacts ClientRequests::facts(const ClientRead& read) const {
    ReadFacts facts;
    facts.grant = &read.grant;
    facts.range = {read.offset, read.length};
    facts.has_chunk = copy_.whole() || (copy_.has() && copy_.role() == Role::serving);
    facts.confirmed = (copy_.confirmed() && copy_.applied() >= read.reached) || trusts_its_disk();
    facts.shrunk_since_grant = shrunk_since(copy_.config(), read.grant.epoch);
    facts.settled = must_settle(read);
    if (const auto lead = replica_.primaryship())
        facts.is_overdue = lead->age() >= kRecoveryPatience && lead->recovery().has_decided();
    if (!copy_.has()) return facts;
    auto undecided = host_.store().undecided(copy_.chunk(), read.offset, read.length);
    facts.undecided = !undecided.is_ok() || *undecided;
    auto meta = host_.store().meta(copy_.chunk());
    if (meta.is_ok() && meta->shrink_epoch > read.grant.epoch) facts.shrunk_since_grant = true;
    return facts;
}

void ClientRequests::handle(const std::shared_ptr<ClientRead>& read) {
    if (copy_.has() && !copy_.confirmed()) replica_.confirmation().ask(host_.loop().now());
    const ReadFacts known = facts(*read);
    const Plan<ReadStep> plan = plan_read(own_facts(read->session), known);
    // The recovery has found the chunk unwritten, and only lacks the room to create it: a hole.
    if ((plan.step == ReadStep::wait || plan.step == ReadStep::settle) && !copy_.has() &&
        copy_.trouble.why == Errc::nospc && read->reached.sequence == 0) {
        const auto is_empty = [](const OtherCopy& one) {
            return one.gathered && !one.facts.doubtful && one.acked.sequence == 0 &&
                   one.facts.length == 0;
        };
        const auto primary = replica_.primaryship();
        if (primary && std::ranges::all_of(primary->others(), is_empty)) return serve(*read);
    }
    // A snapshot read would wait until somebody frees space.
    if (read->settled && known.undecided &&
        (plan.step == ReadStep::wait || plan.step == ReadStep::settle)) {
        const auto primary = replica_.primaryship();
        if (primary && primary->room().is_stuck()) return answer(read->answer, Errc::nospc);
    }
    // An fallocate asks for the reserved ranges first, and must fail as its write would.
    if (read->reserved_too && (plan.step == ReadStep::wait || plan.step == ReadStep::settle)) {
        const auto primary = replica_.primaryship();
        if (primary && primary->room().none_to_settle()) return answer(read->answer, Errc::nospc);
    }
    switch (plan.step) {
        case ReadStep::ask: return ask_metad(read);
        case ReadStep::redirect:
            if (!known.settled || read->settled || waiting_.size() >= kWaitingMax ||
                std::exchange(read->has_compared, true))
                return redirect(read->answer);
            wait(read->deadline, again(read));
            return replica_.confirmation().compare_with_primary();
        case ReadStep::wait:
            if (waiting_.size() >= kWaitingMax) return answer(read->answer, Errc::busy);
            return wait(read->deadline, again(read));
        case ReadStep::settle: {
            const auto lead = replica_.primaryship();
            if (settling_.size() >= kWaitingMax) return answer(read->answer, Errc::busy);
            if (lead->age() >= kRecoveryPatience) lead->recovery().stop_waiting();
            // A copy-on-write asks: its writer gets ENOSPC instead of waiting.
            if (!read->session && lead->room().is_stuck()) return answer(read->answer, Errc::nospc);
            settling_.add(read->deadline, again(read));
            return host_.wake(copy_.chunk());
        }
        case ReadStep::serve: {
            const Use use = read->extents || read->salted ? Use::tables : Use::read;
            store::Access access{
                copy_.chunk(), read->offset, read->length, use, IoPriority::user, view()};
            access.owner = read->key;
            if (prepare(access, read)) serve(*read);
            return;
        }
        case ReadStep::from_origin:
            return replica_.primaryship()->cloning()->origin().ask(
                {read->offset, read->length, read->extents, read->reserved_too, read->settled},
                read->answer);
        case ReadStep::refuse: return answer(read->answer, plan.errc, plan.send_config);
    }
}

store::ReadView ClientRequests::view() const {
    const bool newest = copy_.role() != Role::serving;
    return newest ? store::ReadView::newest : store::ReadView::committed;
}

void ClientRequests::serve(const ClientRead& read) const {
    // The copies of a chunk that was coded are gone, and its data is not.
    if (!copy_.has() && host_.was_removed(copy_.chunk(), copy_.config().epoch)) {
        return answer(read.answer, Errc::not_found);
    }
    ++host_.stats().reads;
    wire::ChunkReplyT reply = ok_reply();
    if (read.extents) {
        if (copy_.has()) {
            auto extents =
                host_.store().extents(copy_.chunk(), read.offset, read.length, read.reserved_too);
            if (!extents.is_ok()) return answer(read.answer, extents.code());
            for (const store::Extent& one : *extents) {
                reply.extents.emplace_back(one.offset, one.length);
            }
        }
        return read.answer(std::move(reply), {});
    }
    if (read.length > kMaxIoBytes) return answer(read.answer, Errc::inval);
    if (read.salted) {
        if ((read.offset | read.length) % kBlockSize != 0) return answer(read.answer, Errc::inval);
        auto sums = host_.store().block_checksums(copy_.chunk(),
                                                  static_cast<uint32_t>(read.offset / kBlockSize),
                                                  static_cast<uint32_t>(read.length / kBlockSize));
        if (!sums) return answer(read.answer, sums.code());
        reply.checksums = std::move(*sums);
        return read.answer(std::move(reply), {});
    }
    Buffer payload;
    if (!copy_.has()) {
        // Nobody has it: it was never written. (Only a primary comes here.)
        payload = Buffer::allocate(static_cast<size_t>(read.length));
        std::memset(payload.mutable_data(), 0, payload.size());
        reply.checksums = piece_checksums(read.offset, payload.view());
        return read.answer(std::move(reply), std::move(payload));
    }
    std::vector<uint32_t> bad;
    auto blocks = host_.store().read(copy_.chunk(), read.offset, read.length, view(), &bad);
    if (!blocks.is_ok()) {
        // The client moves on to another member; we heal ourselves meanwhile.
        if (!bad.empty()) {
            host_.repair(
                copy_.chunk(), bad, [](const Status& status) { ignore(status, "read again"); });
        }
        return answer(read.answer, blocks.code());
    }
    reply.checksums = slice_checksums(*blocks, read.offset, read.length, &payload);
    read.answer(std::move(reply), std::move(payload));
}

}  // namespace lumeofs::replication
