// SPDX-License-Identifier: Apache-2.0
#include "metad/leader/passes.h"

#include "common/auth/capability.h"
#include "common/auth/derive.h"
#include "common/wire/codec.h"
#include "metad/leader/core.h"
#include "metad/leader/porter.h"

namespace lumeofs::metad {
namespace {

constexpr Nanos kRevokedKeysKept = 30 * kDay;
constexpr size_t kKeysForgottenAtOnce = 16;

// Only issued keys, which programs create without end. Their tickets have expired.
std::vector<uint64_t> long_revoked_keys(LeaderCore& leader) {
    const Nanos long_ago = leader.loop.wall_now() - kRevokedKeysKept;
    std::vector<uint64_t> ids;
    for (const auto& [id, key] : leader.state.credentials()) {
        if (key.issuer != 0 && key.revoked_ns != 0 && key.revoked_ns < long_ago) ids.push_back(id);
        if (ids.size() == kKeysForgottenAtOnce) break;
    }
    return ids;
}

}  // namespace

void add_ticket(const auth::ClusterKeys& keys,
                const std::string& address,
                const auth::ChunkdKey& chunkd,
                Hello holder,
                Nanos now,
                wire::KeysGivenT* given) {
    if (!keys.of(chunkd.generation)) return;
    holder.login.valid_until = auth::ticket_time(now + auth::kTicketLife);
    const auth::Pass pass = keys.ticket_for(chunkd, holder);
    wire::TicketT& ticket = *given->tickets.emplace_back(std::make_unique<wire::TicketT>());
    ticket.node = chunkd.node.value;
    ticket.address = address;
    ticket.generation = chunkd.generation;
    ticket.until = holder.login.valid_until;
    ticket.secret.assign(pass.secret.bytes().begin(), pass.secret.bytes().end());
}

void Passes::read_chunkds() {
    const uint64_t version = leader_.cluster->state.nodes_version();
    if (std::exchange(nodes_version_, version) == version) return;
    const auth::ClusterKeys& keys = *leader_.settings.keys;
    const auto before = std::exchange(chunkds_, {});
    sealers_.clear();
    barred_.reset();
    for (const auto& [address, key] : chunkd_keys(leader_.cluster->state)) {
        const auto known = before.find(address);
        const bool is_same = known != before.end() && known->second.key == key;
        chunkds_[address] = {key, is_same ? known->second.since : version};
        if (keys.of(key.generation))
            sealers_.emplace(key.node, auth::Signer(auth::seal_secret(keys.secret_for(key))));
    }
}

std::unique_ptr<wire::KeysGivenT> Passes::give(const Hello& holder, const wire::KeysHeldT* held) {
    const bool has_them = holder.role == Role::chunkd && leader_.settings.group != 0;
    if (!holder.login.is_set() || has_them) return nullptr;
    const auth::ClusterKeys& keys = *leader_.settings.keys;
    const uint64_t id = holder.login.credential;
    const Nanos now = leader_.cluster_time();
    read_chunkds();
    auto given = std::make_unique<wire::KeysGivenT>();
    const Nanos left = held ? held->tickets_until * kSecond - now : 0;
    const bool are_good = left > auth::kTicketLife / 2 && left <= auth::kTicketLife;
    given->nodes_version = nodes_version_;
    given->tickets_until =
        are_good ? held->tickets_until : auth::ticket_time(now + auth::kTicketLife);
    if (!are_good || held->nodes_version != nodes_version_) {
        const uint64_t known =
            are_good && held->nodes_version < nodes_version_ ? held->nodes_version : 0;
        for (const auto& [address, chunkd] : chunkds_) {
            if (chunkd.since > known)
                add_ticket(keys, address, chunkd.key, holder, now, given.get());
        }
    }
    given->oldest = keys.oldest().generation;
    if (held && id != 0) {
        if (held->generation < keys.current().generation)
            given->token = auth::token_line(keys.token_for(holder.role, holder.node, id));
        note_generation(id, held->generation);
    }
    if (holder.role != Role::chunkd) return given;
    if (!barred_) barred_ = find_barred();
    given->barred = *barred_;
    return given;
}

void Passes::seal(uint64_t credential, SessionId writer, wire::MetaReplyT* reply) {
    if (!leader_.settings.keys) return;
    for (const auto& outcome : reply->outcomes) seal(credential, writer, outcome.get());
    if (reply->grants.empty()) return;
    read_chunkds();
    const Nanos until = leader_.cluster_time() + auth::kCapabilityLife;
    const auto seal_grant = [&](const std::unique_ptr<wire::ChunkGrantT>& grant) {
        auto capability = std::make_unique<wire::CapabilityT>();
        capability->credential = credential;
        capability->writer = writer.value;
        capability->read_limit = grant->valid_to;
        capability->write_limit = grant->write_limit;
        capability->until_ns = until;
        for (uint64_t member : grant->members) {
            const auto sealer = sealers_.find(NodeId{member});
            if (sealer != sealers_.end())
                auth::add_seal(sealer->second, sealer->first, grant->chunk, capability.get());
        }
        grant->capability = std::move(capability);
    };
    std::ranges::for_each(reply->grants, seal_grant);
    std::ranges::for_each(reply->spares, seal_grant);
}

bool Passes::has_ended(uint64_t credential) const {
    const wire::CredentialT* key =
        credential == 0 ? nullptr : leader_.cluster->state.credential(credential);
    if (!key) return false;
    const Nanos now = leader_.cluster->key_clock.now(leader_.loop);
    return !check_in_force(deciding_key(leader_.cluster->state, *key, now), now).is_ok();
}

bool Passes::is_limited(uint64_t credential) const {
    const wire::CredentialT* key =
        credential == 0 ? nullptr : leader_.cluster->state.credential(credential);
    return key && key->max_ops != 0;
}

bool Passes::may_work(uint64_t credential, uint64_t operations) {
    if (!is_limited(credential)) return true;
    const double rate = leader_.cluster->state.credential(credential)->max_ops;
    const Nanos now = leader_.loop.now();
    Share& share = shares_.try_emplace(credential, Share{rate, now}).first->second;
    const auto passed = static_cast<double>(now - std::exchange(share.at, now));
    share.left = std::min(rate, share.left + rate * passed / kSecond);
    if (share.left < 1) return false;
    share.left -= static_cast<double>(operations);
    return true;
}

void Passes::save(std::vector<wire::CredentialT> rows, std::function<void(const Status&)> done) {
    wire::ApplyCredentialsT command;
    // A new row has a higher id than these, so their ids are not used again.
    if (rows.front().issuer != 0 && rows.front().version == 0)
        command.forgotten = long_revoked_keys(leader_);
    for (wire::CredentialT& row : rows) {
        ++row.version;
        command.rows.push_back(std::make_unique<wire::EncodedCredentialT>());
        command.rows.back()->bytes = wire::encode<wire::Credential>(row);
    }
    wire::CommandOpUnion op;
    op.Set(std::move(command));
    leader_.propose(std::move(op), [this, done](const Result<wire::MetaReplyT>& reply) {
        barred_.reset();
        done(reply ? Status(static_cast<Errc>(reply->errc)) : reply.status());
    });
}

void Passes::note_generation(uint64_t credential, uint16_t generation, const Task& then) {
    const wire::CredentialT* key = leader_.cluster->state.credential(credential);
    const bool is_news =
        key && generation > key->generation && leader_.settings.keys->of(generation);
    // Group 0 asks the leaders of volumes about their sessions.
    if (!is_news || leader_.settings.group != 0 || !saving_.insert(credential).second)
        return then();
    wire::CredentialT renewed = *key;
    renewed.generation = generation;
    save({renewed}, [this, credential, then](const Status&) {
        saving_.erase(credential);
        then();
    });
}

std::vector<uint64_t> Passes::find_barred() const {
    const Nanos now = leader_.loop.wall_now(), long_ago = now - 2 * auth::kTicketLife;
    std::vector<uint64_t> barred;
    for (const auto& [id, key] : leader_.cluster->state.credentials()) {
        const Nanos end = end_of_key(deciding_key(leader_.cluster->state, key, now));
        const bool has_tickets = Role{key.role} != Role::join && end > long_ago;
        const bool is_out = key.node != 0 && leader_.is_removed(NodeId{key.node});
        if (is_out || (has_tickets && has_ended(id))) barred.push_back(id);
    }
    return barred;
}

// A key that was created while the clock was ahead would outlive its time by that error. This ends
// only keys that have had their time, so a clock that is behind does no harm.
void Passes::expire_future_keys() {
    const Nanos wall = leader_.loop.wall_now(), now = leader_.loop.now();
    for (const auto& [id, key] : leader_.cluster->state.credentials()) {
        if (key.made_ns <= wall || key.expires_ns <= key.made_ns || key.revoked_ns != 0) continue;
        const Nanos seen = future_keys_.try_emplace(id, now).first->second;
        if (now - seen < key.expires_ns - key.made_ns || !saving_.insert(id).second) continue;
        wire::CredentialT ended = key;
        ended.expires_ns = wall;
        return save({ended}, [this, saved = id](const Status&) { saving_.erase(saved); });
    }
}

void Passes::tick() {
    if (!leader_.settings.keys || !leader_.state.is_bootstrapped() || leader_.settings.group != 0)
        return;
    barred_.reset();
    expire_future_keys();
    if (!leader_.cluster->state.credentials().empty() || !saving_.insert(auth::kFirstAdmin).second)
        return;
    wire::CredentialT first;
    first.id = auth::kFirstAdmin;
    first.name = "admin";
    first.role = static_cast<uint8_t>(Role::admin);
    first.generation = leader_.settings.keys->current().generation;
    first.made_ns = leader_.loop.wall_now();
    first.made_by = "lumeofs init";
    save({first}, [this](const Status&) { saving_.erase(auth::kFirstAdmin); });
}

}  // namespace lumeofs::metad
