// SPDX-License-Identifier: Apache-2.0
#include "metad/service/old_metadata.h"

#include "common/base/log.h"
#include "common/base/words.h"
#include "common/wire/mirror.h"
#include "metad/chunks/configs/config_service.h"
#include "metad/namespace/records/restore.h"
#include "metad/namespace/records/write_fence.h"

namespace lumeofs::metad {
namespace {
constexpr uint32_t kRaisedAtOnce = 200;
constexpr Nanos kWitnessPatience = 2 * kSecond;
constexpr Nanos kComeBack = 3 * kBeat;
constexpr Nanos kLocatingMax = 5 * kMinute;  // then it continues beside the clients
constexpr uint64_t kLastGeneration = (1u << kGenerationBits) - 1;
}  // namespace

bool OldMetadata::stops_service() const {
    return proposed_ > 0 || record::OutdatedMetadata::exists(leader_.records()) ||
           record::Adoption::exists(leader_.records());
}

bool OldMetadata::stops_clients() const { return stops_service() || is_locating(); }

bool OldMetadata::has_chunkd() const {
    return std::ranges::any_of(leader_.chunkds.nodes, [this](const auto& node) {
        return leader_.chunkds.nodes.usable(node.first);
    });
}

// Names are served while all chunkds are offline.
bool OldMetadata::is_locating() const {
    return record::FirstSearch::exists(leader_.records()) &&
           leader_.loop.now() - leader_.chunkds.listens_since <
               (has_chunkd() ? kLocatingMax : kComeBack);
}

bool OldMetadata::awaits_witness() const {
    return !has_witness_ && !leader_.chunkds.nodes.empty() &&
           leader_.loop.now() - leader_.since < kWitnessPatience;
}

bool OldMetadata::is_adopting() const {
    return record::Adoption::exists(leader_.records()) || leader_.loop.now() < adopting_until_ ||
           is_locating();
}

wire::Standing OldMetadata::standing() const {
    const Reign last = leader_.state.reign();
    return {leader_.state.cluster().generation, leader_.term.value, last.last_command, last.id};
}

void OldMetadata::compare(NodeId node, const wire::Standing* obeyed) {
    has_witness_ = true;
    const wire::Standing own = standing();
    if (obeyed == nullptr || obeyed->generation() < own.generation()) return;
    // A chunkd takes no orders of a lower term either.
    if (obeyed->generation() == own.generation() && obeyed->term() <= own.term() &&
        leader_.state.has_applied({obeyed->reign(), obeyed->index()})) {
        return;
    }
    const auto found = record::OutdatedMetadata::load(leader_.records());
    if (proposed_ > 0 || (found && found->generation >= obeyed->generation())) return;
    LFS_LOG(error,
            "{} has seen generation {}, term {}, entry {}, which this leader (generation {}, term "
            "{}) does not have: {}",
            chunkd_name(node),
            obeyed->generation(),
            obeyed->term(),
            obeyed->index(),
            own.generation(),
            own.term(),
            kRefusal);
    note(record::OutdatedMetadata{obeyed->generation()}.save());
}

void OldMetadata::adopt(std::function<void(Status)> done) {
    if (record::Adoption::exists(leader_.records())) return done(Status());
    const auto found = record::OutdatedMetadata::load(leader_.records());
    const uint64_t last = std::max(standing().generation(), found ? found->generation : 0);
    if (last >= kLastGeneration) {
        return done(Status(Errc::conflict, "all 64 generations of this cluster are used up"));
    }
    note(record::Adoption{last + 1}.save(), std::move(done));
}

void OldMetadata::note(const RecordChange& change, std::function<void(Status)> done) {
    ++proposed_;
    leader_.propose(change, [this, done](const Status& status) {
        --proposed_;
        if (done) done(status);
    });
}

bool OldMetadata::is_unused_generation() const {
    const uint64_t own = standing().generation();
    return own > 0 && std::ranges::none_of(leader_.node_rows(), [own](const NodeRow& row) {
               return generation_of(row.incarnation) == own;
           });
}

void OldMetadata::tick() {
    if (proposed_ > 0) return;
    const auto adoption = record::Adoption::load(leader_.records());
    const auto found = record::OutdatedMetadata::load(leader_.records());
    if (!adoption) {
        if (found && is_unused_generation()) adopt([](const Status&) {});
        return;
    }
    // A chunkd has said since that this generation was begun once before.
    if (found && found->generation >= adoption->generation && found->generation < kLastGeneration)
        return note(record::Adoption{found->generation + 1}.save());
    if (adoption->generation > standing().generation())
        return begin_generation(adoption->generation);
    // Also sessions that this metadata does not know have leases.
    if (leader_.loop.now() - leader_.since < leader_.settings.client_lease) return;
    if (leader_.state.sessions().empty()) return raise_epochs();
    for (const SessionRow& row : leader_.state.sessions()) {
        const LiveSession* session = leader_.clients.sessions.active(row.id);
        if (!session || !session->evicted) sessions_.evict(row.id, [] {});
    }
}

void OldMetadata::begin_generation(uint64_t generation) {
    const auto unlocated = record::UnlocatedChunks::load(leader_.records());
    const ChunkId last = leader_.state.last_chunk();
    const bool is_noted = unlocated && (unlocated->last_restored == last || is_unused_generation());
    if (!is_noted) return note(record::UnlocatedChunks{last}.save());
    const ClusterRow cluster = leader_.state.cluster();
    wire::ApplyBootstrapT command;
    command.cluster_id_high = cluster.cluster_id_high;
    command.cluster_id_low = cluster.cluster_id_low;
    command.generation = static_cast<uint32_t>(generation);
    command.default_replicas = cluster.default_replicas;
    command.min_write_replicas = cluster.min_write_replicas;
    epoch_scan_.restart();
    wire::CommandOpUnion op;
    op.Set(std::move(command));
    step(std::move(op));
}

// A page is left when none of its chunks has an old epoch.
void OldMetadata::raise_epochs() {
    const auto page =
        epoch_scan_.all(leader_.state, kRaisedAtOnce, leader_.guarded([this] { tick(); }));
    if (page.is_loading) return;
    if (page.rows.empty()) return end_adoption();
    wire::ApplyConfigChangesT command;
    for (const ChunkRow& row : page.rows) {
        // Shards have no epoch.
        if (row.is_coded() || generation_of(row.epoch) == standing().generation()) continue;
        command.changes.push_back(std::make_unique<wire::ConfigChangeT>(change_of(row)));
        command.changes.back()->joiner = 0;
    }
    if (command.changes.empty()) {
        epoch_scan_.advance(page);
        return leader_.loop.post(leader_.guarded([this] { tick(); }));
    }
    wire::CommandOpUnion op;
    op.Set(std::move(command));
    step(std::move(op));
}

void OldMetadata::end_adoption() {
    // The other site may have been promoted since, or have newer data.
    if (leader_.state.mirror().role == wire::MirrorRole::serving &&
        !record::WriteFence::exists(leader_.records())) {
        LFS_LOG(warn, "this mirrored volume is read-only until `lumeofs synceronly off`");
        return note(record::WriteFence::save());
    }
    if (record::UnlocatedChunks::exists(leader_.records()) &&
        !record::FirstSearch::exists(leader_.records())) {
        return note(record::FirstSearch::save());
    }
    const RecordChange end = record::OutdatedMetadata::exists(leader_.records())
                                 ? record::OutdatedMetadata().erase()
                                 : record::Adoption().erase();
    step(end.command());
}

void OldMetadata::step(wire::CommandOpUnion op) {
    // The chunkds were kept out. They are not dead, and their chunks are not to be moved.
    leader_.chunkds.listens_since = leader_.loop.now();
    adopting_until_ = leader_.loop.now() + kComeBack;
    ++proposed_;
    leader_.propose(std::move(op), [this](const Result<wire::MetaReplyT>& reply) {
        --proposed_;
        if (reply && reply->errc == 0) tick();
    });
}

}  // namespace lumeofs::metad
