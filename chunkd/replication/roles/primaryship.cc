// SPDX-License-Identifier: Apache-2.0
#include "chunkd/replication/roles/primaryship.h"

#include <algorithm>

#include "chunkd/replication/roles/chunk_replica.h"
#include "common/base/log.h"
#include "common/base/planted_bug.h"
#include "common/wire/codec.h"

namespace lumeofs::replication {
namespace {

constexpr Nanos kMeasureAgain = 100 * kMillisecond;

}  // namespace

Errc open_reply(const RpcReply& rpc, wire::ReplicaReplyT* reply) {
    if (!rpc.status.is_ok()) return rpc.status.code();
    auto decoded = wire::decode<wire::ReplicaReply>(rpc.body);
    if (!decoded.is_ok()) return Errc::protocol;
    *reply = std::move(decoded).value();
    return static_cast<Errc>(reply->errc);
}

Primaryship::Primaryship(ReplicaHost& host, ChunkReplica& replica)
    : host_(host),
      replica_(replica),
      copy_(replica.copy()),
      requests_(replica.requests()),
      epoch_(copy_.config().epoch),
      loss_(host, *this, copy_, replica.confirmation()),
      recovery_(host, *this, copy_, replica.confirmation(), loss_),
      room_(host, *this, copy_, requests_),
      complaints_(host, copy_) {
    for (NodeId node : copy_.config().members) {
        if (node != host_.self()) others_.emplace_back().node = node;
    }
    if (copy_.config().origin) cloning_ = std::make_unique<Cloning>(host, *this, copy_);
}

// ------------------------------------------------------------------------- from beginning to end

// Writes under way keep their waiters; their bytes are in our copy, which is the truth.
void Primaryship::take_over(Primaryship& before) {
    // I9: metad may have made the joiner a member. Only its answer ends that, with a new epoch.
    LFS_ASSERT(!before.is_joining() || before.epoch_ < epoch_);
    before.over_ = true;
    unanswered_ = before.release_waiters();
    checks_ = std::exchange(before.checks_, {});
    loss_.take_over(before.loss_);
    room_.take_over(before.room_);
    complaints_.take_over(before.complaints_);
}

void Primaryship::begin() {
    host_.wake(copy_.chunk());
    if (!planted_bug("chunkd.no_reconcile")) return recovery_.begin();
    for (OtherCopy& one : others_) one.gathered = true;
    serve();
}

void Primaryship::serve() {
    copy_.enter(Role::serving);
    copy_.confirm();
    complaints_.forget_late();
    loss_.forget();
    end_checks(Status());
    const auto table = host_.store().session_writes(copy_.chunk());
    taken_.load(table.is_ok() ? *table : std::vector<store::SessionWrites>(), copy_.voids());
    LFS_LOG(debug, "chunk {} epoch {}: serving", copy_.chunk().value, epoch_.value);
    const auto unanswered = std::exchange(unanswered_, {});
    for (const Unanswered& one : unanswered) answer(one.waiters);
    if (!unanswered.empty()) host_.write_decided();
    host_.wake(copy_.chunk());
    requests_.run_waiting();
    if (!over_ && copy_.config().joiner && !filling_) fill(copy_.config().joiner);
    if (cloning_) cloning_->go_on();
}

// Writes under way are in the in-doubt lists: the new primary settles them, and their senders
// repeat them there.
void Primaryship::end() {
    over_ = true;
    loss_.forget();
    end_checks(Status(Errc::canceled));
    for (const Unanswered& one : release_waiters()) {
        for (const auto& write : one.waiters) {
            requests_.answer(write->answer, Errc::stale_epoch, true);
        }
    }
    host_.write_decided();
}

std::vector<Primaryship::Unanswered> Primaryship::release_waiters() {
    auto released = std::exchange(unanswered_, {});
    for (uint64_t number = window_.first(); number < window_.end(); ++number) {
        NamedWrite& one = window_.at(number);
        if (!one.waiters.empty()) {
            released.push_back({one.session, std::exchange(one.waiters, {})});
        }
    }
    return released;
}

// A member has another history than we thought. Not while metad may make the joiner a member: what
// is settled with the others would count as written, and the joiner might never get it (I9).
// Metad's answer comes first; it begins a new epoch, or the joiner is given up.
void Primaryship::begin_anew() {
    if (!is_joining()) replica_.lead();
}

bool Primaryship::learn_from_peer(const wire::ChunkGrantT* grant) {
    return replica_.learn_from_peer(grant);
}
bool Primaryship::learn_from(const wire::ChunkGrantT* grant) { return replica_.learn_from(grant); }

void Primaryship::when_checked(StatusDone done) {
    if (is_serving()) return done(Status());
    checks_.push_back(std::move(done));
}

void Primaryship::end_checks(const Status& status) {
    for (const StatusDone& done : std::exchange(checks_, {})) done(status);
}

// -------------------------------------------------- a client's write: from here down to its answer

void Primaryship::add_facts(const ClientWrite& write, WriteFacts* facts) {
    const SessionId session{write.request.session};
    facts->new_bytes = room_.new_bytes(write);
    facts->free_bytes = room_.least();
    facts->full_up = facts->full_up || window_.full();
    facts->under_way = window_.find(session, write.request.write_no) != nullptr;
    facts->known_lowest = taken_.lowest_outstanding(session);
    facts->known_taken = taken_.contains(session, write.request.write_no);
}

void Primaryship::join(const std::shared_ptr<ClientWrite>& write) {
    const SessionId session{write->request.session};
    window_.find(session, write->request.write_no)->waiters.push_back(write);
}

void Primaryship::accept(const std::shared_ptr<ClientWrite>& write) {
    const wire::WriteChunkT& request = write->request;
    const SessionId session{request.session};
    NamedWrite named;
    named.kind = request.kind;
    named.offset = request.offset;
    named.length = request.length;
    named.data = write->payload;
    named.checksums = request.checksums;
    named.session = session;
    named.write_no = request.write_no;
    named.lowest_outstanding = request.lowest_outstanding;
    named.waiters.push_back(write);
    std::vector<uint32_t> bad;
    const Status status = submit(std::move(named), &bad);
    if (status.is_ok()) {
        copy_.voids().written(session, request.write_no);
        taken_.add(session, request.write_no, request.lowest_outstanding);
        return send_and_answer();
    }
    if (status.code() == Errc::corrupt && !bad.empty()) {
        // An old block must be merged and does not verify: another member has it [15 part
        // of a block in place].
        return host_.repair(copy_.chunk(),
                            bad,
                            [&requests = requests_, replica = replica_.shared_from_this(), write](
                                const Status& repaired) {
                                const Errc code = repaired.code();
                                if (code != Errc::ok) {
                                    return requests.answer(
                                        write->answer, code == Errc::nodata ? Errc::corrupt : code);
                                }
                                requests.handle(write);
                            });
    }
    if (status.code() == Errc::io || status.code() == Errc::poisoned) {
        copy_.trouble.why = Errc::io;
        host_.wake(copy_.chunk());
        return requests_.answer(write->answer, Errc::unavailable);
    }
    if (status.code() == Errc::nospc) {
        room_.refused();
        return room_.find(write);
    }
    requests_.answer(write->answer, status.code());
}

Status Primaryship::submit(NamedWrite write, std::vector<uint32_t>* bad_blocks) {
    LFS_ASSERT(!over_ && epoch_ == copy_.config().epoch);  // I8
    write.name = {epoch_, host_.incarnation(), copy_.applied().sequence + 1};
    store::WriteRecord record;
    record.kind =
        write.kind == wire::WriteKind::data ? store::RecordKind::data : store::RecordKind::zero;
    record.reserves = write.kind == wire::WriteKind::reserve;
    if (write.of_origin) record.origin = copy_.config().origin;
    record.name = write.name;
    record.session = write.session;
    record.write_no = write.write_no;
    record.lowest_outstanding = write.lowest_outstanding;
    record.offset = write.offset;
    record.length = write.length;
    record.commit_point = copy_.commit_point();
    // The next primaryship waits for the disk, too.
    auto done = replica_.guarded([replica = &replica_](const Status& status) {
        if (const auto lead = replica->primaryship(); lead && status.is_ok()) lead->own_durable();
    });
    LFS_TRY(copy_.write(std::move(record),
                        {write.data, write.checksums, false, write.salted, write.lost},
                        std::move(done),
                        bad_blocks));
    window_.add(std::move(write));
    host_.wake(copy_.chunk());
    return Status();
}

void Primaryship::own_durable() {
    if (!is_serving() && !recovery_.is_settling()) return recovery_.settle();
    advance();
}

bool Primaryship::is_everywhere(uint64_t number) {
    if (window_.at(number).name > copy_.durable()) return false;
    if (planted_bug("chunkd.ack_before_secondaries")) return true;
    // Once metad was asked to make the joiner a member, it counts as one (filling.h).
    if (is_joining() && filling_->joiner && filling_->joiner->acked_count <= number) return false;
    return std::all_of(others_.begin(), others_.end(), [number](const OtherCopy& one) {
        return one.acked_count > number;
    });
}

void Primaryship::advance() {
    if (advancing_) return;  // an answer below led back here; the loop below goes on
    advancing_ = true;
    while (!over_ && !window_.all_committed() && is_everywhere(window_.committed())) {  // I9
        NamedWrite& write = window_.commit_next();
        copy_.commit(write.name);
        const bool decides = static_cast<bool>(write.session);
        answer(std::exchange(write.waiters, {}));
        if (decides) host_.write_decided();
    }
    advancing_ = false;
    if (over_) return;
    // A joiner may lag; when it lags too far its filling starts over.
    const bool may_lag = filling_ && filling_->joiner && !is_joining();
    if (may_lag && window_.full() &&
        filling_->joiner->acked_count + kWindowRecords / 2 < window_.committed()) {
        filling_broke_off(Errc::busy);
    }
    uint64_t all_have = window_.committed();
    for (const OtherCopy& one : others_) all_have = std::min(all_have, one.acked_count);
    if (filling_ && filling_->joiner) all_have = std::min(all_have, filling_->joiner->acked_count);
    window_.forget_below(all_have);
    if (!is_serving()) return recovery_.go_on();
    if (cloning_) cloning_->go_on();
}

// I10: the lease is looked at once more where it counts: when the answer goes out. Also how many we
// are: what was under way when members were lost may be settled by too few, and is not acknowledged
// then.
void Primaryship::answer(const std::vector<std::shared_ptr<ClientWrite>>& waiters) {
    for (const auto& write : waiters) {
        const OwnFacts own = copy_.facts(SessionId{write->request.session});
        if (!own.lease_valid || own.few_members) {
            requests_.answer(write->answer, Errc::unavailable);
        } else {
            requests_.answer_ok(write->answer);
        }
    }
}

// ------------------------------------------------------------------------------------ other copies

OtherCopy* Primaryship::find(NodeId node) {
    for (OtherCopy& one : others_) {
        if (one.node == node) return &one;
    }
    const bool joiner = filling_ && filling_->joiner && filling_->node() == node;
    return joiner ? &*filling_->joiner : nullptr;
}

void Primaryship::failed(OtherCopy& other, Errc why) {
    other.failed(why, host_.loop().now());
    host_.wake(copy_.chunk());
}

// If it had answered for more, all are asked anew, and it is taken out.
void Primaryship::ends_with(NodeId member, const WriteName& end) {
    const OtherCopy* other = is_serving() ? find(member) : nullptr;
    if (other != nullptr && end < other->acked) begin_anew();
}

void Primaryship::peer_up(NodeId node) {
    OtherCopy* other = find(node);
    if (other == nullptr) return;
    other->retry_at = 0;
    host_.wake(copy_.chunk());
    if (loss_.is_lost()) return replica_.lead();  // it may have its copy again
    if (other->failing_since == 0) return;
    if (is_serving() || other->gathered) return send_and_answer();
    if (!other->asking && !is_joining()) recovery_.ask(*other);
}

// The commit points that it was told may not have become durable before it went: it hears them
// again after its start. Neither may the writes that it has answered, and its disk may come back in
// a much earlier state. Then only we know what it had, as long as no commit has named it.
void Primaryship::peer_down(NodeId node) {
    OtherCopy* other = find(node);
    if (other == nullptr) return;
    other->told = {};
    other->unsure = other->unsure || copy_.last_write_at != 0;
}

void Primaryship::measure(OtherCopy& other) {
    const Nanos now = host_.loop().now();
    if (!other.unsure || other.asking || now < other.retry_at) return;
    if (!host_.outside().node_up(other.node)) return;
    other.asking = true;
    other.retry_at = now + kMeasureAgain;
    auto done =
        [this, node = other.node, had = other.acked](const Result<wire::GatheredChunkT>& result) {
            OtherCopy& member = *find(node);
            member.asking = false;
            if (!result.is_ok()) return;
            // It may have been started as we were, and not be registered yet: tick() asks again.
            const auto errc = static_cast<Errc>(result->errc);
            if (errc == Errc::unavailable || errc == Errc::busy) return;
            if (learn_from_peer(result->config.get())) return;
            const bool whole = errc == Errc::ok && from_wire(result->applied.get()) >= had;
            if (!whole && is_joining()) return;
            member.unsure = false;
            member.told = {};          // what it heard before it was registered is forgotten
            if (!whole) begin_anew();  // all are asked, and metad is told
        };
    host_.outbox().gather(other.node, copy_.chunk(), copy_.config(), guarded(std::move(done)));
}

bool Primaryship::is_unsure() const {
    return std::any_of(
        others_.begin(), others_.end(), [](const OtherCopy& one) { return one.unsure; });
}

// ------------------------------------------------------------------------------------------ joiner

void Primaryship::fill(NodeId joiner) {
    filling_ = std::make_shared<Filling>(host_, *this, copy_, joiner);
    host_.wake(copy_.chunk());
    filling_->start();
}

void Primaryship::change_joiner(NodeId joiner) {
    copy_.set_joiner(joiner);
    if (filling_ && filling_->node() != joiner) {
        filling_.reset();
        advance();
    }
    if (is_serving() && joiner && !filling_) fill(joiner);
}

void Primaryship::filling_broke_off(Errc why) {
    LFS_LOG(info,
            "chunk {}: filling node {} broke off: {}",
            copy_.chunk().value,
            filling_->node().value,
            errc_text(why));
    host_.wake(copy_.chunk());
    if (is_joining()) return filling_->give_up(why);
    filling_ = std::make_shared<Filling>(*filling_, why);
    advance();
}

// -------------------------------------------------------------------------------------------- time

bool Primaryship::tick(Nanos now) {
    if (is_serving()) {
        for (OtherCopy& one : others_) measure(one);
        send_and_answer();
    } else {
        recovery_.tick(now);
    }
    if (over_) return true;
    complaints_.about_us(now);
    if (!window_.all_committed() && host_.store().load(copy_.chunk()).stalled)
        host_.hand_over(*copy_.grant());
    if (recovery_.may_judge()) complaints_.about(others_, now);
    room_.tick(now);
    if (over_) return true;
    send_commit_points(now);
    if (may_fill() && !filling_ && copy_.config().joiner) fill(copy_.config().joiner);
    if (const auto filling = filling_; filling && may_fill()) filling->tick(now);
    loss_.tick(now);
    const WriteName committed = copy_.commit_point();
    const auto is_owed_word = [&](const OtherCopy& one) {
        const bool untold = one.told < committed && one.acked >= committed;
        return (untold || one.unsure) && host_.outside().node_up(one.node);
    };
    const bool owed = is_serving() && std::any_of(others_.begin(), others_.end(), is_owed_word);
    return owed || !(idle() || waits_for_the_gone()) || copy_.trouble.why != Errc::ok;
}

void Primaryship::send_commit_points(Nanos now) {
    const WriteName committed = copy_.commit_point();
    if (!is_serving() || committed.sequence == 0) return;
    if (now - copy_.last_write_at < kCommitPointDelay) return;
    for (OtherCopy& one : others_) {
        // Only under our own names: what an earlier primary committed was settled by gather.
        if (one.told >= committed || one.failing_since != 0 || one.acked < committed) continue;
        if (!host_.outside().node_up(one.node)) continue;
        host_.outbox().send_commit_point(one.node, copy_.chunk(), committed);
        one.told = committed;
    }
}

bool Primaryship::idle() const { return is_serving() && window_.empty() && !filling_ && !cloning_; }

// Metad has been told of them, and leaves them in. Their return, another configuration or a request
// goes on from here.
bool Primaryship::waits_for_the_gone() const {
    const bool is_writing =
        recovery_.is_settling() && (recovery_.has_more_to_write() || !recovery_.has_decided());
    if (is_serving() || !copy_.whole() || copy_.config().joiner || is_writing ||
        recovery_.all_gathered() || !unanswered_.empty()) {
        return false;
    }
    const Nanos heard_at = replica_.confirmation().heard_at();
    return std::all_of(others_.begin(), others_.end(), [&](const OtherCopy& one) {
        const bool told = one.reported_at != 0 && one.reported_at <= heard_at;
        const bool gone =
            one.trouble == OtherCopy::Trouble::down && !host_.outside().node_up(one.node);
        return one.gathered ? one.acked_count == window_.end() : gone && told;
    });
}

// A repeat of one of these finds it under way.
void Primaryship::answer_under_way(Errc errc) {
    for (uint64_t number = window_.committed(); number < window_.end(); ++number) {
        for (const auto& write : std::exchange(window_.at(number).waiters, {})) {
            requests_.answer(write->answer, errc);
        }
    }
}

bool Primaryship::has_pending_of(const std::function<bool(SessionId)>& fenced) {
    for (uint64_t number = window_.committed(); number < window_.end(); ++number) {
        const SessionId session = window_.at(number).session;
        if (session && fenced(session)) return true;
    }
    return recovery_.has_pending_of(fenced) ||
           std::any_of(unanswered_.begin(), unanswered_.end(), [&fenced](const Unanswered& one) {
               return one.session && fenced(one.session);
           });
}

}  // namespace lumeofs::replication
