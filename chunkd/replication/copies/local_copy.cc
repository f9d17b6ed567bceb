// SPDX-License-Identifier: Apache-2.0
#include "chunkd/replication/copies/local_copy.h"

#include <algorithm>

#include "chunkd/store/disk/sharing.h"
#include "common/base/assert.h"
#include "common/base/log.h"
#include "common/base/planted_bug.h"

namespace lumeofs::replication {

bool trusts_its_disk() {
    return planted_any(
        "chunkd.went_back_and_wins", "chunkd.older_disk_unnoticed", "store.no_witness");
}

Status LocalCopy::load() {
    has_ = host_.store().has(chunk_);
    if (!has_) return Status();
    LFS_ASSIGN(store::ChunkMeta meta, host_.store().meta(chunk_));
    applied_ = durable_ = meta.applied;
    commit_point_ = meta.commit_point;
    // An earlier state machine of this chunk may have left records in the disk's queue.
    const auto queued = [this, name = applied_](const Status& status) { synced(name, status); };
    if (host_.store().await_durable(chunk_, host_.lifetime().guard(lifetime_.guard(queued)))) {
        durable_ = {};
        ++unsynced_;
    }
    versions_ = RestoreHints::versions_in(meta.version_vector);
    hints_ = RestoreHints::decode(meta.version_vector);
    auto record = decode_record(meta.blob);
    if (record.is_ok()) {
        config_ = record->config;
        config_.position = hints_.position;
        doubtful_ = record->complete && host_.store().doubt(chunk_) == store::Doubt::all;
        complete_ = record->complete && !doubtful_;
        from_start_ = record->from_start;
        voids_.load(std::move(record->voids));
    } else {
        LFS_LOG(warn, "chunk {}: {}", chunk_.value, record.status().to_string());
    }
    config_.epoch = meta.epoch;
    config_.lineage = meta.lineage;
    if (applied_.sequence != 0 && applied_.epoch == config_.epoch) {
        versions_.record(config_.primary(), applied_.incarnation, applied_.sequence);
    }
    return Status();
}

OwnFacts LocalCopy::facts(SessionId session) const {
    OwnFacts own;
    own.self = host_.self();
    own.config = &config_;
    own.role = role_;
    own.lease_valid = host_.outside().lease_valid() && !host_.is_adopting(chunk_);
    own.session_fenced = host_.session_fenced(session);
    own.few_members = config_.members.size() < host_.min_write_replicas();
    return own;
}

std::unique_ptr<wire::ChunkGrantT> LocalCopy::grant() const {
    if (!config_.epoch || config_.members.empty()) return nullptr;
    return std::make_unique<wire::ChunkGrantT>(to_wire(chunk_, config_));
}

Bytes LocalCopy::record_blob() const {
    return encode_record({config_, complete_ || doubtful_, from_start_, voids_.list()});
}

// ---------------------------------------------------------------------------------- configurations

// The cut of the marks and the epoch are submitted together, in this order: the log makes them
// durable together, and a crash between them only repeats the cut [6].
Status LocalCopy::adopt(const Configuration& config, StatusDone done) {
    LFS_ASSERT(config.epoch >= config_.epoch);  // I8
    if (const auto step = shrink_step(config.marks, config_.epoch)) {
        store::WriteRecord cut;
        cut.kind = store::RecordKind::truncate;
        cut.name.epoch = config.epoch;
        cut.length = step->truncate_to;
        cut.shrink_epoch = step->newest;
        Status status = write(cut, {});
        if (status.code() == Errc::corrupt && cut_whole_blocks_) {
            cut.length -= cut.length % kBlockSize;
            status = write(std::move(cut), {});
        } else if (status.code() == Errc::corrupt && gives_up_cut_block(config)) {
            store::Payload lost;
            lost.lost = {static_cast<uint32_t>(cut.length / kBlockSize)};
            status = write(std::move(cut), std::move(lost));
        }
        LFS_TRY(status);
        cut_blocked_since_ = 0;
    }
    // Adopted metadata may name a member that had been taken out since [18].
    if (generation_of(config.epoch) != generation_of(config_.epoch)) confirmed_ = false;
    Configuration before = std::exchange(config_, config);
    const bool was_complete = complete_;
    if (before.joiner == host_.self() && config.is_member(host_.self())) complete_ = true;
    Status status = write_config(std::move(done));
    if (!status.is_ok()) {
        config_ = std::move(before);
        complete_ = was_complete;
    }
    return status;
}

// A member that cannot cut a bad block is replaced. The last member cannot be, and a former member
// must still confirm its removal, so these leave the block unreadable if no repair arrives.
// Other members must not: a repair from one that has not cut yet would bring back the old bytes.
bool LocalCopy::gives_up_cut_block(const Configuration& config) {
    constexpr Nanos kRepairPatience = 30 * kSecond;
    const bool is_replaceable = config.is_member(host_.self()) && config.members.size() > 1;
    if (is_replaceable) return false;
    const Nanos now = host_.loop().now();
    if (cut_blocked_since_ == 0) cut_blocked_since_ = now;
    return now - cut_blocked_since_ >= kRepairPatience;
}

Status LocalCopy::write_config(StatusDone done) {
    store::WriteRecord record;
    record.kind = store::RecordKind::set_epoch;
    record.name.epoch = config_.epoch;
    record.blob = record_blob();
    record.whole = complete_;
    return write(std::move(record), {}, std::move(done));
}

// ------------------------------------------------------------------------------ what becomes of it

Status LocalCopy::create(bool complete, ChunkId sharing_group) {
    if (host_.was_removed(chunk_, config_.epoch)) {
        return Status(Errc::not_found, "this chunk was removed");
    }
    if (complete && host_.store().lost(chunk_)) {
        return Status(Errc::io, "a disk that was taken out has the copy");
    }
    complete_ = from_start_ = complete;
    voids_.clear();
    store::WriteRecord record;
    record.kind = store::RecordKind::create;
    record.storage_class = config_.storage_class;
    record.lineage = config_.lineage;
    record.origin = host_.store().has(config_.origin)
                        ? config_.origin
                        : store::Sharing::any_relative(host_.store(), chunk_, config_.lineage);
    if (!record.origin) record.origin = store::Sharing::any_in_group(host_.store(), sharing_group);
    record.name.epoch = config_.epoch;
    record.blob = record_blob();
    LFS_TRY(write(std::move(record), {}));
    has_ = confirmed_ = true;
    applied_ = durable_ = commit_point_ = {};
    return Status();
}

void LocalCopy::lose_end() {
    complete_ = false;
    ignore(write_config({}), "found again at the next start");
}

void LocalCopy::doubt() {
    complete_ = false;
    doubtful_ = true;
}

Status LocalCopy::count_as_whole() {
    complete_ = true;
    doubtful_ = false;
    return write_config({});
}

void LocalCopy::cut_whole_blocks(bool on) {
    cut_whole_blocks_ = on;
    if (on) complete_ = doubtful_ = false;
}

// No write that our table knows counts as done any more. (Repeats under earlier epochs are refused
// for their epoch.)
Status LocalCopy::be_replaced(StatusDone done) {
    complete_ = doubtful_ = from_start_ = false;
    voids_.forget_written();
    if (auto table = host_.store().session_writes(chunk_); table.is_ok()) {
        for (const store::SessionWrites& one : *table) {
            if (!one.done.empty()) add_void(one.session, one.done.back());
        }
    }
    return write_config(std::move(done));
}

void LocalCopy::add_void(SessionId session, uint64_t write_no) {
    const auto displaced =
        voids_.add(session, write_no, [this](SessionId one) { return host_.session_fenced(one); });
    if (displaced) host_.store().forget_session(chunk_, *displaced);
}

// ------------------------------------------------------------------------------------------ writes

Status LocalCopy::write(store::WriteRecord record,
                        store::Payload payload,
                        StatusDone done,
                        std::vector<uint32_t>* bad_blocks,
                        std::optional<WriteName> same_as) {
    const WriteName name = record.name;
    record.chunk = chunk_;
    const bool is_empty =
        record.kind == store::RecordKind::zero && record.length == 0 && (whole() || same_as);
    RestoreHints hints = hints_;
    if (is_empty) hints.note_empty_write(name, applied_);
    if (is_empty && same_as) hints.same_as = *same_as;
    if (config_.position.ino) hints.position = config_.position;
    if (is_empty || record.blob) record.version_vector = hints.encode_with(versions_);
    // Only who serves can still refuse it.
    record.admitted = role_ == Role::member || role_ == Role::recovering;
    auto answered =
        [this, name, done = std::move(done), alive = lifetime_.watch()](const Status& status) {
            if (!alive.expired()) synced(name, status);
            if (done) done(status);
        };
    LFS_TRY(host_.store().write(std::move(record),
                                std::move(payload),
                                host_.lifetime().guard(std::move(answered)),
                                bad_blocks));
    ++unsynced_;
    hints_ = hints;
    if (name.sequence == 0) return Status();
    LFS_ASSERT(name > applied_);
    applied_ = name;
    versions_.record(config_.primary(), name.incarnation, name.sequence);
    return Status();
}

void LocalCopy::synced(const WriteName& name, const Status& status) {
    --unsynced_;
    if (!status.is_ok()) {
        trouble.why = Errc::io;
        host_.wake(chunk_);
    }
    if (name.sequence == 0) return;
    if (status.is_ok()) durable_ = std::max(durable_, name);
    run_waiting(status.is_ok() ? waiting_.upper_bound(durable_) : waiting_.end(), status);
}

void LocalCopy::commit(const WriteName& name) {
    LFS_ASSERT(name <= applied_);
    commit_point_ = name;
    host_.store().note_commit(chunk_, name);
}

// The chain: if the write is here, so is what was committed before it, and nothing else. A copy
// that only ends later may have come there another way.
bool LocalCopy::told_committed(const WriteName& name) {
    if (!whole() || name <= commit_point_ || name > applied_) return false;
    const auto doubts = host_.store().in_doubt(chunk_);
    const auto is_it = [&name](const store::InDoubt& one) { return one.name == name; };
    if (!doubts.is_ok() || std::none_of(doubts->begin(), doubts->end(), is_it)) return false;
    commit(name);
    return true;
}

void LocalCopy::when_durable(const WriteName& name, StatusDone task) {
    if (trouble.why == Errc::io) return task(Status(Errc::io));
    if (name <= durable_) return task(Status());
    waiting_.emplace(name, std::move(task));
}

// One more record tells when all before it are there.
void LocalCopy::when_synced(StatusDone done) {
    if (unsynced_ == 0) return done(Status());
    const Status queued = write_config(done);
    if (!queued.is_ok()) done(queued);
}

void LocalCopy::run_waiting(std::multimap<WriteName, StatusDone>::iterator end,
                            const Status& status) {
    std::vector<StatusDone> due;
    for (auto it = waiting_.begin(); it != end; ++it) due.push_back(std::move(it->second));
    waiting_.erase(waiting_.begin(), end);
    for (const StatusDone& task : due) task(status);
}

void LocalCopy::drop(Errc why) { run_waiting(waiting_.end(), Status(why)); }

}  // namespace lumeofs::replication
