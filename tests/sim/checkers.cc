// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/checkers.h"

#include <fmt/format.h>

#include <algorithm>

#include "chunkd/replication/driver.h"
#include "chunkd/replication/roles/chunk_replica.h"
#include "chunkd/store/chunk_store.h"
#include "common/wire/mirror.h"
#include "metad/consensus/driver.h"
#include "metad/namespace/state_machine.h"
#include "metad/service/leader.h"
#include "metad/service/metad_service.h"
#include "tests/support/world/space_bound.h"
#include "tests/support/world/stripes.h"

namespace lumeofs::sim {

namespace {

constexpr uint64_t kTicksPerRound = 10;  // of what looks at every chunk

bool runs(const Process& process) {
    return process.loop != nullptr && process.up && !process.power_lost;
}

std::string members_of(const metad::ChunkRow& row) {
    std::string text = fmt::format("epoch {}, members", row.epoch.value);
    for (NodeId node : row.members) text += fmt::format(" {}", node.value);
    text += fmt::format(", joiner {}, absent", row.joiner.value);
    for (NodeId node : row.absent) text += fmt::format(" {}", node.value);
    return text;
}

std::string busy_chunks(chunkd::ChunkdServer& server, metad::StateMachine& state) {
    std::string text;
    if (!server.driver()) return " (no store)";
    for (const store::ChunkListing& one : server.store()->list(ChunkId{}, UINT32_MAX)) {
        replication::ChunkReplica* replica = server.driver()->find(one.chunk);
        if (replica == nullptr || replica->idle()) continue;
        const auto row = state.chunk(one.chunk);
        if (!row) continue;  // a copy that nobody needs: see leftovers()
        text += fmt::format(" [chunk {} epoch {} role {}; metad: {}{}]",
                            one.chunk.value,
                            one.epoch.value,
                            static_cast<int>(replica->role()),
                            members_of(*row),
                            state.is_garbage(one.chunk) ? ", garbage" : "");
    }
    return text;
}

}  // namespace

void Checkers::tick() {
    leaders();
    histories();
    node_leases();
    if (++ticks_ % kTicksPerRound == 0 && cluster_.removals_must_be_known) removals();
    if (ticks_ % (5 * kTicksPerRound) == 0) rights();
    if (ticks_ % kTicksPerRound == 0) holds();
    if (ticks_ % kTicksPerRound == 0) open_files();
    if (cluster_.copies_must_stay) copies();
    if (cluster_.codes) stripes();
}

// And an origin is there as long as it is needed (I20).
void Checkers::rights() {
    metad::MetadServer* leader = cluster_.leader();
    if (leader == nullptr) return;
    metad::StateMachine& state = leader->state();
    for (const metad::ChunkRow& row : state.chunks(ChunkId{}, 200)) {
        if (row.origin && !state.any_chunk(row.origin) && cluster_.leader() == leader)
            cluster_.fail(fmt::format("I20: the origin of chunk {} is gone", row.id.value));
        if (row.references == 1 || !row.owner) continue;
        const auto grant = state.grant_for(row.owner, row.index, {}, true);
        if (grant && grant->chunk == row.id.value && grant->write_limit > 0)
            cluster_.fail(fmt::format("I17: chunk {} is shared, and may be written", row.id.value));
    }
}

void Checkers::holds() {
    metad::MetadServer* server = cluster_.leader();
    const metad::Leader* leader = server ? server->service().leader() : nullptr;
    if (leader == nullptr) return;
    metad::StateMachine& state = leader->state;
    if (std::exchange(holds_term_, leader->term.value) != leader->term.value) {
        unknown_holds_.clear();
        for (const InodeId ino : state.orphans({}, 200)) {
            for (const SessionId id : state.holders_of(ino)) unknown_holds_.emplace(ino, id);
        }
    }
    std::erase_if(unknown_holds_, [&](const auto& hold) {
        const auto [ino, id] = hold;
        const metad::LiveSession* session = leader->clients.sessions.find(id);
        if (!state.session(id) || (session && session->known) || state.place_of(ino)) return true;
        // A read that hits a bad sector finds no rows, and ends the metad.
        if (std::ranges::count(state.holders_of(ino), id) == 0 && cluster_.leader() == server)
            cluster_.fail(
                fmt::format("I35: session {} has lost its orphan {}", id.value, ino.value));
        return false;
    });
}

void Checkers::open_files() {
    metad::MetadServer* server = cluster_.leader();
    const metad::Leader* leader = server ? server->service().leader() : nullptr;
    if (leader == nullptr) return;
    metad::StateMachine& state = leader->state;
    if (std::exchange(opens_term_, leader->term.value) != leader->term.value) {
        unknown_opens_.clear();
        for (const wire::OrphanHold& file : state.open_files()) {
            const InodeId ino{file.ino()};
            if (state.inode(ino)) unknown_opens_.emplace(ino, SessionId{file.session()});
        }
    }
    // A mirror's secondary deletes open files too.
    if (state.mirror().role == wire::MirrorRole::following) unknown_opens_.clear();
    std::erase_if(unknown_opens_, [&](const auto& open) {
        const auto [ino, id] = open;
        const metad::LiveSession* session = leader->clients.sessions.find(id);
        if (!state.session(id) || (session && (session->known || session->last_attach != 0)))
            return true;
        if (!state.inode(ino) && cluster_.leader() == server)
            cluster_.fail(fmt::format("R5: session {} has lost its file {}", id.value, ino.value));
        return false;
    });
}

void Checkers::copies() {
    metad::MetadServer* leader = cluster_.leader();
    if (leader == nullptr) return;
    for (const metad::ChunkRow& row : leader->state().chunks(ChunkId{}, UINT32_MAX)) {
        if (row.stripe) continue;
        const size_t now = std::min<size_t>(row.members.size(), row.wanted);
        if (now >= std::exchange(copies_[row.id.value], now)) continue;
        cluster_.fail(
            fmt::format("a copy less on the way: chunk {}, {}", row.id.value, members_of(row)));
    }
}

// I21: no shard that is needed is on the garbage list.
void Checkers::stripes() {
    metad::MetadServer* leader = cluster_.leader();
    if (leader == nullptr || leader->state().totals().garbage == 0) return;
    for (size_t i = 0; i < cluster_.chunkds(); ++i) {
        const NodeId node{cluster_.chunkd(i).id};
        for (const metad::GarbageRow& row : leader->state().garbage_of_node(node, {}, 100)) {
            const auto stripe = leader->state().stripe(row.chunk);
            if (!stripe || !stripe->lies_on(node)) continue;
            cluster_.fail(
                fmt::format("I21: stripe {} is garbage at node {}", stripe->id.value, node.value));
        }
    }
}

void Checkers::leaders() {
    for (size_t i = 0; i < kMetads; ++i) {
        Process& process = cluster_.metad(i);
        if (!runs(process)) continue;
        const ConsensusStatus status = process.metad->raft().status();
        if (status.role != RaftRole::leader) continue;
        auto [found, fresh] = leader_of_.emplace(status.term.value, process.id);
        if (!fresh && found->second != process.id) {
            cluster_.fail(fmt::format("I2: metads {} and {} both lead term {}",
                                      found->second,
                                      process.id,
                                      status.term.value));
        }
    }
}

void Checkers::histories() {
    for (size_t i = 0; i < kMetads; ++i) {
        Process& process = cluster_.metad(i);
        if (!runs(process)) continue;
        const uint64_t applied = process.metad->state().applied().value;
        const uint64_t history = process.metad->state().history();
        auto [found, fresh] = history_.emplace(applied, history);
        if (!fresh && found->second != history) {
            cluster_.fail(fmt::format(
                "I4: {} has another history at applied index {}", process.name, applied));
        }
    }
}

void Checkers::node_leases() {
    metad::MetadServer* server = cluster_.leader();
    if (server == nullptr) return;
    metad::Leader* leader = server->service().leader();
    if (leader == nullptr) return;
    // One that was paused and is deposed, but does not know it yet: its book is old.
    if (!leader_of_.empty() && server->raft().term().value < leader_of_.rbegin()->first) return;
    for (size_t i = 0; i < cluster_.chunkds(); ++i) {
        Process& process = cluster_.chunkd(i);
        if (!runs(process) || !process.chunkd->serving()) continue;
        if (!leader->chunkds.nodes.contains(NodeId{process.id}) ||
            leader->chunkds.nodes.may_serve(NodeId{process.id})) {
            continue;
        }
        cluster_.fail(fmt::format("I10: {} serves although its node lease is over", process.name));
    }
}

void Checkers::removals() {
    metad::MetadServer* leader = cluster_.leader();
    if (leader == nullptr) return;
    for (const metad::ChunkRow& row : leader->state().chunks(ChunkId{}, UINT32_MAX)) {
        Process* primary = row.members.empty() ? nullptr : cluster_.of(row.members[0].value);
        if (primary == nullptr || !runs(*primary) || !primary->chunkd->driver()) continue;
        replication::ChunkReplica* acting = primary->chunkd->driver()->find(row.id);
        if (acting == nullptr || acting->role() != replication::Role::serving) continue;
        for (size_t i = 0; i < cluster_.chunkds(); ++i) {
            Process& process = cluster_.chunkd(i);
            const NodeId node{process.id};
            if (!runs(process) || !process.chunkd->serving() || acting->config().is_member(node)) {
                continue;
            }
            // It knows that it is out, and its disk cannot write that down yet.
            auto* there = process.chunkd->driver()->find(row.id);
            if (there != nullptr && there->role() == replication::Role::outside) continue;
            // It has just begun, and asks metad before it is read from.
            const bool confirmed = there != nullptr && there->copy().confirmed();
            if (!confirmed && !process.chunkd->driver()->is_reported(row.id)) continue;
            auto meta = process.chunkd->store()->meta(row.id);
            if (!meta.is_ok() || meta->epoch >= acting->config().epoch) continue;
            auto record = replication::decode_record(View(meta->blob));
            if (!record.is_ok() || !record->config.is_member(node)) continue;
            // A disk that was put back forgot its removal too, and serves nothing before it is
            // compared.
            if (process.chunkd->store()->doubt(row.id) == store::Doubt::all) continue;
            cluster_.fail(
                fmt::format("[3]: chunk {}: primary {} goes on at epoch {} without {}, which "
                            "may serve and takes itself for a member at epoch {}",
                            row.id.value,
                            primary->id,
                            acting->config().epoch.value,
                            process.name,
                            meta->epoch.value));
        }
    }
}

std::string Checkers::unrest() {
    metad::MetadServer* server = cluster_.leader();
    if (server == nullptr || server->service().leader() == nullptr) return "no leader";
    metad::StateMachine& state = server->state();
    for (size_t i = 0; i < kMetads; ++i) {
        Process& process = cluster_.metad(i);
        if (process.gone) continue;
        if (!runs(process)) return process.name + " does not run";
    }
    // A promotion that only the leader knows of goes with its disk.
    for (size_t i = 0; i < kMetads; ++i) {
        const Process& process = cluster_.metad(i);
        if (process.gone) continue;
        const auto votes = std::ranges::count(
            process.metad->raft().status().members, false, &ConsensusStatus::Member::learner);
        if (votes < static_cast<int64_t>(kMetads))
            return fmt::format("{} of {} metads vote, says {}", votes, kMetads, process.name);
    }
    for (size_t i = 0; i < cluster_.chunkds(); ++i) {
        Process& process = cluster_.chunkd(i);
        if (process.gone) continue;
        if (!runs(process) || !process.chunkd->serving()) return process.name + " does not serve";
        const std::string busy = busy_chunks(*process.chunkd, state);
        if (!busy.empty()) return process.name + " is at work" + busy;
    }
    for (const metad::ChunkRow& row : state.chunks(ChunkId{}, UINT32_MAX)) {
        if (row.members.size() < std::min<size_t>(row.wanted, cluster_.living_chunkds()) ||
            row.members.size() > row.wanted || row.joiner) {
            return fmt::format("chunk {} has {} of {} members, joiner {}",
                               row.id.value,
                               row.members.size(),
                               row.wanted,
                               row.joiner.value);
        }
        for (NodeId node : row.members) {
            if (!cluster_.of(node.value)->gone) continue;
            return fmt::format("chunk {} has node {}, which is gone", row.id.value, node.value);
        }
    }
    if (std::string lacking = lacking_shards(cluster_, state); !lacking.empty()) return lacking;
    for (size_t i = 0; i < kMetads; ++i) {
        Process& process = cluster_.metad(i);
        if (process.gone) continue;
        if (process.metad->state().applied() != state.applied()) {
            return fmt::format("{} lags: applied {} of {}, term {}",
                               process.name,
                               process.metad->state().applied().value,
                               state.applied().value,
                               process.metad->raft().term().value);
        }
        // Damage that nobody has read yet is met here: the metad ends itself, and is mended.
        if (!process.metad->state().digest().is_ok()) return process.name + " finds damage";
    }
    return {};
}

uint64_t metadata_digest(Cluster& cluster) {
    metad::MetadServer* server = cluster.leader();
    if (server == nullptr) return 0;
    const Result<uint64_t> digest = server->state().digest();
    return digest ? *digest : 0;
}

void Checkers::quiet() {
    metad::MetadServer* server = cluster_.leader();
    if (server == nullptr) return cluster_.fail("no leader at the end");
    for (const std::string& broken : server->state().check_invariants()) {
        return cluster_.fail("state: " + broken);
    }
    auto expected = server->state().digest();
    if (!expected.is_ok()) return cluster_.fail("digest: " + expected.status().to_string());
    for (size_t i = 0; i < kMetads; ++i) {
        if (cluster_.metad(i).gone) continue;
        metad::StateMachine& state = cluster_.metad(i).metad->state();
        if (state.applied() != server->state().applied()) continue;
        auto digest = state.digest();
        if (!digest.is_ok() || *digest != *expected) {
            cluster_.fail(cluster_.metad(i).name + " has another digest at the same index (I4)");
        }
    }
    leftover_copies_ = leftovers(server->state());
    compare_chunks(*server);
    if (std::string wrong = wrong_shards(cluster_, server->state()); !wrong.empty())
        cluster_.fail(wrong);
}

store::ChunkStore* Checkers::store_of(NodeId node) {
    Process* process = cluster_.of(node.value);
    return process == nullptr || process->loop == nullptr ? nullptr : process->chunkd->store();
}

// The bytes of a block as far as they belong to the file, as a reader would get them.
bool Checkers::equal_below(const metad::ChunkRow& row, uint64_t block, size_t member) {
    const uint64_t offset = block * kBlockSize;
    const uint64_t length = std::min(kBlockSize, row.length - offset);
    auto bytes = [&](NodeId node) -> Result<Bytes> {
        auto read = store_of(node)->read(row.id, offset, length);
        if (read.code() == Errc::not_found) return Bytes(length);
        if (!read.is_ok()) return read.status();
        Bytes found(read->data.data(), read->data.data() + length);
        // A shrink that this copy has not carried out yet; it will before it is next read.
        auto meta = store_of(node)->meta(row.id);
        if (!meta.is_ok()) return meta.status();
        for (const metad::ShrinkMark& mark : row.marks) {
            if (mark.epoch <= meta->epoch) continue;
            const uint64_t keep = std::clamp(mark.truncate_to, offset, offset + length) - offset;
            std::fill(found.begin() + static_cast<ptrdiff_t>(keep), found.end(), uint8_t{0});
        }
        return found;
    };
    auto first = bytes(row.members[0]);
    auto other = bytes(row.members[member]);
    const bool bad = first.code() == Errc::corrupt || other.code() == Errc::corrupt;
    if (bad && (cluster_.excuses & kRots) != 0) return true;
    return first.is_ok() && other.is_ok() && *first == *other;
}

// For people: each copy's last write and the first bytes of the block that are not zero.
std::string Checkers::describe_copies(const metad::ChunkRow& row, uint64_t block) {
    std::string text;
    for (NodeId node : row.members) {
        auto meta = store_of(node)->meta(row.id);
        auto read = store_of(node)->read(row.id, block * kBlockSize, kBlockSize);
        if (!meta.is_ok() || !read.is_ok()) {
            text += fmt::format(" {}: none;", node.value);
            continue;
        }
        uint64_t from = 0, to = kBlockSize;
        while (from < kBlockSize && read->data.data()[from] == 0) ++from;
        while (to > from && read->data.data()[to - 1] == 0) --to;
        text += fmt::format(" {}: epoch {} length {} applied {}/{}/{} data [{}, {});",
                            node.value,
                            meta->epoch.value,
                            meta->length,
                            meta->applied.epoch.value,
                            meta->applied.incarnation.value,
                            meta->applied.sequence,
                            from,
                            to);
    }
    return text;
}

uint64_t Checkers::leftovers(metad::StateMachine& state) {
    uint64_t count = 0;
    for (size_t i = 0; i < cluster_.chunkds(); ++i) {
        if (cluster_.chunkd(i).gone) continue;
        for (const auto& one : cluster_.chunkd(i).chunkd->store()->list(ChunkId{}, UINT32_MAX)) {
            const bool known = state.chunk(one.chunk) || state.stripe(one.chunk);
            if (!known && !state.is_garbage(one.chunk)) ++count;
        }
    }
    return count;
}

void Checkers::compare_chunks(metad::MetadServer& leader) {
    if (const std::string excess = excess_space(cluster_, leader.state()); !excess.empty())
        return cluster_.fail(excess);
    for (const metad::ChunkRow& row : leader.state().chunks(ChunkId{}, UINT32_MAX)) {
        const auto count = static_cast<uint32_t>((row.length + kBlockSize - 1) / kBlockSize);
        std::vector<uint64_t> expected;
        ++chunks_compared_;
        for (size_t m = 0; m < row.members.size(); ++m) {
            store::ChunkStore* store = store_of(row.members[m]);
            if (store == nullptr) continue;
            auto sums = store->block_checksums(row.id, 0, count);
            // No copy is as good as one of holes: nothing was ever written to it.
            if (sums.code() == Errc::not_found) sums = std::vector<uint64_t>(count, 0);
            if (!sums.is_ok()) {
                return cluster_.fail(fmt::format("I9: chunk {} ({}, length {}) at member {}: {}",
                                                 row.id.value,
                                                 members_of(row),
                                                 row.length,
                                                 row.members[m].value,
                                                 sums.status().to_string()));
            }
            if (m == 0) expected = *sums;
            if (*sums == expected) continue;
            for (size_t b = 0; b < count; ++b) {
                if ((*sums)[b] == expected[b]) continue;
                if (equal_below(row, b, m)) continue;
                return cluster_.fail(
                    fmt::format("I9: chunk {} of file {} ({}, length {}): block {} differs: {}",
                                row.id.value,
                                row.owner.value,
                                members_of(row),
                                row.length,
                                b,
                                describe_copies(row, b)));
            }
        }
    }
}

}  // namespace lumeofs::sim
