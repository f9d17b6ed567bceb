// SPDX-License-Identifier: Apache-2.0
#include "chunkd/replication/roles/chunk_replica.h"

#include "chunkd/replication/roles/block_repair.h"
#include "chunkd/replication/roles/primaryship.h"
#include "common/base/log.h"

namespace lumeofs::replication {
namespace {

// A disk that loses what it had reported as synced loses the newest; of what is older others know.
constexpr Nanos kMayBeForgotten = 3 * kSecond;

}  // namespace

ChunkReplica::ChunkReplica(ReplicaHost& host, ChunkId chunk)
    : host_(host),
      copy_(host, chunk),
      confirmation_(host, *this, copy_),
      following_(host, *this, copy_, confirmation_),
      requests_(host, *this, copy_) {}
ChunkReplica::~ChunkReplica() = default;

Status ChunkReplica::load() {
    LFS_TRY(copy_.load());
    if (copy_.has()) enter_role();
    return Status();
}

void ChunkReplica::drop(Errc why) {
    step_down(Role::outside);
    requests_.run_waiting(true);
    requests_.metad_answered(Status(why));
    copy_.drop(why);
}

// ---------------------------------------------------------------------------------- configurations

void ChunkReplica::adopt(const Configuration& config, bool from_metad, StatusDone done) {
    const Configuration& own = copy_.config();
    const bool known = config.epoch == own.epoch && !own.members.empty();
    if (known || config.epoch < own.epoch) {
        if (known && (from_metad || !own.storage_class)) copy_.prefer_class(config.storage_class);
        if (known && from_metad && config.joiner != own.joiner) change_joiner(config.joiner);
        if (done) copy_.when_synced(std::move(done));
        return;
    }
    if (copy_.has()) {
        const Status status = copy_.adopt(config, done);
        if (!status.is_ok()) {
            cannot_adopt(config, status);
            if (done) done(status);
            return;
        }
        enter_role();
    } else {
        copy_.learn(config);
        enter_role();
        if (done) copy_.when_synced(std::move(done));
    }
    requests_.metad_answered(Status());
}

void ChunkReplica::cannot_adopt(const Configuration& config, const Status& status) {
    // A bad block at the cut is being repaired, and room or descriptors may come back: the disk is
    // well.
    const bool passes = status.code() == Errc::corrupt || status.code() == Errc::nospc ||
                        status.code() == Errc::busy;
    const Errc why = passes ? status.code() : Errc::io;
    copy_.trouble.unwritten = config.epoch;
    if (copy_.trouble.becomes(why)) {
        LFS_LOG(error, "chunk {}: cannot adopt: {}", copy_.chunk().value, status.to_string());
        // It may soon be repaired.
        if (why == Errc::corrupt) copy_.trouble.reported_at = host_.loop().now();
    }
    host_.wake(copy_.chunk());
    // A node that should begin to lead has no primaryship yet that would ask for its replacement.
    if (why == Errc::corrupt && !primaryship_ && config.primary() == host_.self())
        Complaints(host_, copy_).about_us(host_.loop().now());
    // We serve nothing all the same if we were taken out [3]. Metad repeats it until it is
    // acknowledged.
    if (config.is_member(host_.self()) || copy_.role() == Role::outside) return;
    step_down(Role::outside);
    requests_.run_waiting();
}

bool ChunkReplica::learn_from_peer(const wire::ChunkGrantT* grant) {
    if (host_.believes_peers()) return learn_from(grant);
    if (grant && Epoch{grant->epoch} > copy_.config().epoch)
        host_.outbox().ask_config(copy_.chunk());
    return false;
}

bool ChunkReplica::learn_from(const wire::ChunkGrantT* grant) {
    if (grant == nullptr || grant->chunk != copy_.chunk().value) return false;
    auto config = from_wire(*grant);
    if (!config.is_ok() || config->epoch <= copy_.config().epoch) return false;
    adopt(*config, false, {});
    return true;
}

// Metad names another joiner, or none, in the same epoch.
void ChunkReplica::change_joiner(NodeId joiner) {
    if (const auto lead = primaryship_) {
        // While a JoinDone is open only its answer says what became of the joiner (filling.h).
        if (!lead->is_joining()) lead->change_joiner(joiner);
        return;
    }
    copy_.set_joiner(joiner);
    enter_role();
}

void ChunkReplica::become_joiner() {
    copy_.set_joiner(host_.self());
    enter_role();
}

// ------------------------------------------------------------------------------------------- roles

void ChunkReplica::enter_role() {
    const Role next = role_in(copy_.config(), host_.self());
    if (copy_.trouble.why != Errc::io) copy_.trouble.why = Errc::ok;
    if (next == Role::recovering) return lead();
    const bool was_joiner = copy_.role() == Role::joiner;
    step_down(next);
    following_.enter();
    if (copy_.role() == Role::joiner) host_.wake(copy_.chunk());
    if (copy_.role() == Role::member && copy_.has() && was_joiner) {
        host_.store().track_writes(copy_.chunk(), false);
    }
    requests_.run_waiting();
}

// With a new epoch, a new start of this program, or a member whose history we do not know.
void ChunkReplica::lead() {
    copy_.enter(Role::recovering);
    following_.enter();
    confirmation_.ask_metad_anew();
    const auto next = std::make_shared<Primaryship>(host_, *this);
    const auto before = std::exchange(primaryship_, next);
    if (before) next->take_over(*before);
    next->begin();
}

void ChunkReplica::step_down(Role next) {
    copy_.enter(next);
    if (const auto gone = std::exchange(primaryship_, nullptr)) gone->end();
}

void ChunkReplica::confirmed() {
    copy_.confirm();
    requests_.run_waiting();
}

// ------------------------------------------------------------------------------------------- metad

void ChunkReplica::fill_joiner(NodeId joiner) {
    const auto lead = primaryship_;
    if (!lead || config().is_member(joiner) || lead->is_joining()) return;
    if (config().joiner == joiner && lead->filling() && lead->filling()->node() == joiner) return;
    copy_.set_joiner(joiner);
    if (lead->may_fill()) lead->fill(joiner);
}

// A new primaryship asks everybody; what is under way is settled with it. (To go by what is
// under way is not enough: who lacks a copy now may have acknowledged all of it before.) A
// joiner is filled to its end first. One that has begun begins anew: who has answered it may
// have lost the copy since.
void ChunkReplica::check_copies(StatusDone done) {
    if (!primaryship_) return done(Status(Errc::not_member));
    if (primaryship_->filling()) return done(Status(Errc::busy, "a joiner is being filled"));
    // That nobody has a copy is what there is to find.
    if (primaryship_->loss().is_lost()) return done(Status());
    lead();
    primaryship_->when_checked(std::move(done));
}

void ChunkReplica::told_reached(const WriteName& reached, Epoch goes_on) {
    confirmation_.told_reached(reached);
    if (copy_.told_committed(reached)) requests_.run_waiting();
    if (const auto lead = primaryship_) {
        if (goes_on) lead->loss().told_to_go_on(goes_on);
        return lead->recovery().settle();
    }
    const bool confirms = role() == Role::member && copy_.whole() && !copy_.confirmed();
    if (confirms && confirmation_.ask_if_held_back()) return;
    // Adopted metadata does not know how far the chunk had got [18].
    const bool knows = generation_of(reached.epoch) == generation_of(config().epoch);
    if (confirms && knows && copy_.applied() >= confirmation_.reached()) confirmed();
}

void ChunkReplica::told_full(bool has_joiner) {
    if (const auto lead = primaryship_) lead->room().told_full(has_joiner);
}

// ------------------------------------------------------------------------------- time, other nodes

void ChunkReplica::on_compare(NodeId sender,
                              const Configuration& config,
                              const wire::CompareBlocksT& message,
                              const PeerAnswer<wire::CompareReplyT>& answer) {
    if (!message.want_data) return following_.on_compare(sender, config, message, answer);
    if (message.count != 0) return answer_repair(host_, copy_, message, answer);
    confirmation_.answer(config, answer);
    // The order that made us its primary may have gone with a leader, and the copies differ.
    if (config.epoch > copy_.config().epoch) confirmation_.ask_metad();
    if (const auto lead = primaryship_) lead->ends_with(sender, from_wire(message.applied.get()));
}

bool ChunkReplica::tick(Nanos now) {
    requests_.tick(now);
    if (role() == Role::joiner) {
        following_.tick_joiner(now);
        return true;
    }
    if (!copy_.confirmed() && requests_.any_waits()) confirmation_.ask(now);
    if (const auto lead = primaryship_) return lead->tick(now) || !requests_.idle();
    if (copy_.confirmed()) requests_.run_waiting();
    return !requests_.idle();
}

void ChunkReplica::peer_up(NodeId node) {
    if (const auto lead = primaryship_) lead->peer_up(node);
}

void ChunkReplica::peer_down(NodeId node) {
    if (const auto lead = primaryship_) return lead->peer_down(node);
    if (role() == Role::member && node == config().primary()) following_.primary_went();
}

bool ChunkReplica::idle() const {
    return requests_.idle() && copy_.quiet() && role() != Role::joiner &&
           (!primaryship_ || primaryship_->idle());
}

bool ChunkReplica::doubts(NodeId primary) const {
    return following_.is_unsure() && config().primary() == primary;
}

bool ChunkReplica::is_fresh(Nanos now) const {
    if (role() != Role::serving && role() != Role::member) return false;
    const bool lately = copy_.last_write_at != 0 && now - copy_.last_write_at < kMayBeForgotten;
    return lately || following_.is_unsure() || (primaryship_ && primaryship_->is_unsure());
}

bool ChunkReplica::has_pending_of(const std::function<bool(SessionId)>& fenced) const {
    return primaryship_ && primaryship_->has_pending_of(fenced);
}

uint64_t ChunkReplica::least_room() const {
    return primaryship_ ? primaryship_->room().least() : host_.free_bytes();
}

bool ChunkReplica::is_given_up() const {
    return primaryship_ && primaryship_->loss().is_given_up();
}

}  // namespace lumeofs::replication
