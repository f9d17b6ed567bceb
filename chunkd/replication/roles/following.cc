// SPDX-License-Identifier: Apache-2.0
#include "chunkd/replication/roles/following.h"

#include <algorithm>

#include "chunkd/replication/roles/chunk_replica.h"
#include "chunkd/store/disk/sharing.h"
#include "common/base/assert.h"
#include "common/base/planted_bug.h"
#include "common/wire/codec.h"
#include "common/wire/pieces.h"

namespace lumeofs::replication {

void Following::enter() {
    unsure_ = false;
    if (copy_.role() == Role::joiner) heard_at_ = host_.loop().now();
}

// Checks that a message is from the primary of a configuration that is not older than ours; takes a
// newer one over (the records behind it in the log are durable only with it).
Status Following::follow(NodeId sender,
                         Incarnation incarnation,
                         const Configuration& config,
                         bool joiner) {
    ReplicaFacts facts;
    facts.config = &config;
    facts.sender = sender;
    facts.sender_is = {config.epoch, incarnation};
    facts.promised = followed_.name;
    facts.to_joiner = joiner;
    Plan<ReplicaStep> plan = plan_replica(copy_.facts({}), facts);
    if (!host_.believes_peers() && plan.step != ReplicaStep::refuse) {
        if (plan.step == ReplicaStep::adopt)
            return Status(Errc::unavailable, "not by metad's word");
        if (copy_.config().primary() != sender)
            return Status(Errc::perm, "you are not the primary");
    }
    if (plan.step == ReplicaStep::adopt) {
        replica_.adopt(config, false, {});
        if (copy_.config().epoch < config.epoch) {
            return Status(copy_.trouble.why == Errc::ok ? Errc::io : copy_.trouble.why);
        }
        plan = plan_replica(copy_.facts({}), facts);
    }
    if (plan.step == ReplicaStep::refuse) return Status(plan.errc);
    LFS_ASSERT(config.epoch == copy_.config().epoch && facts.sender_is >= followed_.name);  // I8
    heard_at_ = host_.loop().now();
    // Announced under the epoch that we knew already.
    if (joiner && copy_.config().joiner != host_.self()) replica_.become_joiner();
    if (followed_.name < facts.sender_is) followed_ = {facts.sender_is, {}};
    return Status();
}

wire::ReplicaReplyT Following::reply(const Status& status) const {
    wire::ReplicaReplyT reply;
    reply.errc = static_cast<uint16_t>(status.code());
    reply.text = std::string(status.text());
    reply.applied = to_wire_ptr(copy_.applied());
    reply.free_bytes = host_.free_bytes();
    reply.relays = true;
    if (status.code() == Errc::stale_epoch || status.code() == Errc::not_member) {
        reply.config = copy_.grant();
    }
    return reply;
}

// ------------------------------------------------------------------------------------------ writes

void Following::on_replicate(NodeId sender,
                             const Configuration& config,
                             const wire::ReplicateT& message,
                             Buffer payload,
                             const PeerAnswer<wire::ReplicaReplyT>& answer) {
    const bool joiner = message.fill != 0;
    Status status = follow(sender, Incarnation{message.incarnation}, config, joiner);
    if (status.is_ok() && joiner && followed_.filling != message.fill) {
        status = Status(Errc::conflict, "this filling is not known here");
    }
    if (status.is_ok() && joiner && !followed_.chain_start)
        followed_.chain_start = from_wire(message.commit_point.get());
    const WriteName name = from_wire(message.name.get());
    if (status.is_ok() && name.sequence == 0) {
        status = Status(Errc::corrupt, "a write without name");
    }
    if (status.is_ok() && !(name <= copy_.applied())) status = apply(message, std::move(payload));
    if (!status.is_ok()) return answer(reply(status), {});
    // Also a repeat: answered when the first one is on disk.
    copy_.when_durable(name,
                       [this, self = replica_.shared_from_this(), answer](const Status& result) {
                           answer(reply(result), {});
                       });
}

Status Following::apply(const wire::ReplicateT& message, Buffer payload) {
    const bool data = message.kind == wire::WriteKind::data;
    if ((message.length == 0 && data) || message.offset >= kChunkSize ||
        message.length > kChunkSize - message.offset ||
        (data && ((payload.size() != message.length && !(message.origin && payload.empty())) ||
                  message.checksums.size() != piece_count(message.offset, message.length)))) {
        return Status(Errc::corrupt, "replicated write has a wrong form");
    }
    if (!copy_.has()) {
        // That there was no write by its name does not say that there was nothing: it may have been
        // filled.
        if (!message.may_create) return Status(Errc::not_found, "this copy is gone");
        // We may have been taken out before this start, and the primary stood still since [3].
        if (!confirmation_.has_heard_metad()) {
            return Status(Errc::busy, "metad is asked whether we are a member");
        }
        LFS_TRY(copy_.create(true));
    }
    if (!copy_.whole() && message.fill == 0) {
        return Status(Errc::not_found, "this replica was never populated");
    }
    if (from_wire(message.previous.get()) != copy_.applied() &&
        !planted_bug("chunkd.no_reconcile")) {
        return Status(Errc::gap, "a write is missing here");
    }
    store::WriteRecord record;
    record.kind = data ? store::RecordKind::data : store::RecordKind::zero;
    record.reserves = message.kind == wire::WriteKind::reserve;
    record.origin = ChunkId{message.origin};
    record.name = from_wire(message.name.get());
    record.session = SessionId{message.session};
    record.write_no = message.write_no;
    record.lowest_outstanding = message.lowest_outstanding;
    record.offset = message.offset;
    record.length = message.length;
    // The chain holds, so what the primary says is committed is a prefix of what we have.
    const WriteName committed = from_wire(message.commit_point.get());
    auto is_news = [&] { return committed > copy_.commit_point() && committed <= copy_.applied(); };
    if (is_news()) record.commit_point = committed;
    const Voids voids_before = copy_.voids();
    if (message.void_session != 0) {
        copy_.add_void(SessionId{message.void_session}, message.void_write_no);
        record.blob = copy_.record_blob();
    }
    std::vector<uint32_t> bad;
    Status status = copy_.write(
        std::move(record),
        {std::move(payload), message.checksums, false, message.salted, message.lost},
        {},
        &bad,
        message.same_as ? std::optional(from_wire(message.same_as.get())) : std::nullopt);
    if (!status.is_ok()) {
        copy_.voids() = voids_before;
        if (status.code() != Errc::corrupt || bad.empty()) return status;
        // An old block that must be merged is bad: healed from another member, then sent again.
        host_.repair(copy_.chunk(), bad, [](const Status& result) {
            ignore(result, "the primary repeats");
        });
        return Status(Errc::busy, "an old block is being repaired");
    }
    copy_.last_write_at = host_.loop().now();
    copy_.confirm();  // the primary's chain goes on from our end
    if (is_news()) copy_.commit(committed);
    copy_.voids().written(SessionId{message.session}, message.write_no);
    return Status();
}

// In force only under the primaryship that named the write: names of earlier ones were settled.
void Following::on_commit_point(NodeId sender, const WriteName& name) {
    if (!copy_.has() || sender != copy_.config().primary() || copy_.role() != Role::member) return;
    if (name <= copy_.commit_point() || name > copy_.applied()) return;
    if (followed_.name.epoch != copy_.config().epoch) return;
    // Our last write is of this primaryship or was found equal by its gather: a prefix of its
    // chain.
    const PrimaryshipName named{name.epoch, name.incarnation};
    if (named > followed_.name) return;
    if (named < followed_.name && name != copy_.applied()) return;
    copy_.commit(name);
}

// ------------------------------------------------------------------------------------------ gather

void Following::on_gather(NodeId sender,
                          Incarnation incarnation,
                          const Configuration& config,
                          const std::function<void(wire::GatheredChunkT)>& answer) {
    wire::GatheredChunkT reply;
    reply.chunk = copy_.chunk().value;
    const Status status = follow(sender, incarnation, config, config.joiner == host_.self());
    if (!status.is_ok()) {
        reply.errc = static_cast<uint16_t>(status.code());
        if (copy_.config().epoch > config.epoch) reply.config = copy_.grant();
        return answer(std::move(reply));
    }
    if (sender == copy_.config().primary()) unsure_ = false;  // it compares itself with us now
    // A refusal, because the answer "no replica" would count as evidence of a loss (loss.h).
    if (copy_.may_be_on_missing_disk()) reply.errc = static_cast<uint16_t>(Errc::not_found);
    if (!copy_.has()) return answer(std::move(reply));
    // The list must be of durable records, and the epoch must be durable before it is promised.
    copy_.when_synced([this, self = replica_.shared_from_this(), answer, asker = followed_.name](
                          const Status& durable) {
        const wire::GatheredChunkT list = list_in_doubt(durable, asker);
        if (list.errc != 0) return answer(list);
        // A late write may have joined the disk's next group meanwhile.
        copy_.when_durable(copy_.applied(), [=, this, kept = self](const Status& also) {
            answer(also.is_ok() ? list : list_in_doubt(also, asker));
        });
    });
}

wire::GatheredChunkT Following::list_in_doubt(const Status& durable,
                                              const PrimaryshipName& asker) const {
    wire::GatheredChunkT reply;
    reply.chunk = copy_.chunk().value;
    auto doubts = host_.store().in_doubt(copy_.chunk());
    auto meta = host_.store().meta(copy_.chunk());
    Status status = durable;
    if (status.is_ok()) status = doubts.status();
    if (status.is_ok()) status = meta.status();
    // A newer primaryship came while the disk worked: the asker's list would be out of date.
    if (status.is_ok() && followed_.name != asker) status = Status(Errc::stale_epoch);
    reply.errc = static_cast<uint16_t>(status.code());
    if (!status.is_ok()) return reply;
    reply.has = true;
    reply.complete = copy_.whole();
    reply.doubtful = copy_.doubtful();
    reply.length = meta->length;
    reply.applied = to_wire_ptr(copy_.applied());
    reply.commit_point = to_wire_ptr(copy_.commit_point());
    for (const store::InDoubt& one : *doubts) {
        reply.in_doubt.emplace_back(to_wire(one.name),
                                    one.session.value,
                                    one.write_no,
                                    one.offset,
                                    one.kind == store::RecordKind::truncate ? 0 : one.length);
    }
    return reply;
}

// --------------------------------------------------------------------------------- as a joiner

// The primary that made us a member, or gave us up, may have died before it told us, and the chunk
// may be in nobody's use since.
void Following::tick_joiner(Nanos now) {
    if (now - heard_at_ < kJoinerPatience) return;
    heard_at_ = now;
    host_.outbox().ask_config(copy_.chunk());
}

std::optional<WriteName> Following::repair_floor() const {
    const bool is_filling = copy_.role() == Role::joiner && followed_.filling;
    return is_filling ? followed_.chain_start : WriteName{};
}

void Following::on_compare(NodeId sender,
                           const Configuration& config,
                           const wire::CompareBlocksT& message,
                           const PeerAnswer<wire::CompareReplyT>& answer) {
    auto refuse = [&](const Status& status) {
        wire::CompareReplyT refusal;
        refusal.errc = static_cast<uint16_t>(status.code());
        refusal.text = std::string(status.text());
        refusal.config = std::move(reply(status).config);
        answer(std::move(refusal), {});
    };
    const Incarnation incarnation{message.incarnation};
    Status status = follow(sender, incarnation, config, true);
    if (status.code() == Errc::corrupt && message.start) {
        // The block at the new end is bad. It goes with the cut, and comes from the primary.
        copy_.cut_whole_blocks(true);
        status = follow(sender, incarnation, config, true);
        copy_.cut_whole_blocks(false);
    }
    if (!status.is_ok()) return refuse(status);
    if (message.first > kBlocksPerChunk || message.count > kBlocksPerChunk - message.first) {
        return refuse(Status(Errc::corrupt, "blocks beyond the end of a chunk"));
    }
    if (!message.start) {
        if (followed_.filling != message.fill) {
            return refuse(Status(Errc::conflict, "unknown filling"));
        }
        return answer(checksums(Status(), message.first, message.count), {});
    }
    if (!copy_.has()) status = copy_.create(false, ChunkId{message.sharing_group});
    if (!status.is_ok()) return refuse(status);
    store::Sharing::join_group(host_.store(), copy_.chunk(), ChunkId{message.sharing_group});
    followed_.filling = message.fill;
    followed_.chain_start.reset();
    host_.store().track_writes(copy_.chunk(), false);
    host_.store().track_writes(copy_.chunk(), true);
    status = copy_.be_replaced([this,
                                self = replica_.shared_from_this(),
                                answer,
                                first = message.first,
                                count = message.count](const Status& durable) {
        answer(checksums(durable, first, count), {});
    });
    if (!status.is_ok()) refuse(status);
}

wire::CompareReplyT Following::checksums(const Status& durable,
                                         uint32_t first,
                                         uint32_t count) const {
    wire::CompareReplyT reply;
    auto sums = host_.store().block_checksums(copy_.chunk(), first, count);
    auto meta = host_.store().meta(copy_.chunk());
    Status result = durable.is_ok() ? sums.status() : durable;
    if (result.is_ok()) result = meta.status();
    reply.errc = static_cast<uint16_t>(result.code());
    reply.applied = to_wire_ptr(copy_.applied());
    reply.free_bytes = host_.free_bytes();
    if (result.is_ok()) {
        reply.length = meta->length;
        reply.checksums = std::move(sums).value();
        reply.version_vector = copy_.versions().encode();
        for (const auto& one : store::Sharing::relatives(host_.store(), copy_.chunk()))
            reply.relatives.emplace_back(one.chunk.value, to_wire(one.applied));
    }
    return reply;
}

void Following::on_copy(NodeId sender,
                        const Configuration& config,
                        const wire::CopyBlocksT& message,
                        Buffer payload,
                        const PeerAnswer<wire::ReplicaReplyT>& answer) {
    Status status = follow(sender, Incarnation{message.incarnation}, config, true);
    if (status.is_ok() && (followed_.filling != message.fill || !copy_.has())) {
        status = Status(Errc::conflict, "unknown filling");
    }
    const size_t count = message.checksums.size();
    if (status.is_ok() &&
        (count == 0 || message.holes.size() != count || message.first > kBlocksPerChunk ||
         count > kBlocksPerChunk - message.first ||
         payload.size() != (message.relative ? 0 : count * kBlockSize))) {
        status = Status(Errc::corrupt, "copied blocks have a wrong form");
    }
    if (!status.is_ok()) return answer(reply(status), {});
    store::BlockData blocks;
    blocks.first_block = message.first;
    blocks.data = std::move(payload);
    blocks.plain = message.checksums;
    blocks.lost = message.lost;
    blocks.deduplicate = true;
    if (message.relative) {
        blocks.relative = ChunkId{message.relative->chunk()};
        const auto meta = host_.store().meta(blocks.relative);
        if (!meta || meta->applied != from_wire(&message.relative->applied()))
            return answer(reply(Status(Errc::nodata, "the related chunk has changed")), {});
    }
    blocks.reserved = message.reserved;
    for (size_t i = 0; i < count; ++i) blocks.hole.push_back(message.holes[i] != 0);
    WriteName as_of = from_wire(message.as_of.get());
    status = host_.store().rewrite_blocks(
        copy_.chunk(),
        blocks,
        as_of,
        message.length,
        host_.lifetime().guard([this, self = replica_.shared_from_this(), answer](
                                   const Status& result) { answer(reply(result), {}); }));
    if (!status.is_ok()) answer(reply(status), {});
}

}  // namespace lumeofs::replication
