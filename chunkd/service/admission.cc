// SPDX-License-Identifier: Apache-2.0
#include "chunkd/service/admission.h"

#include "common/auth/capability.h"
#include "common/auth/derive.h"
#include "common/base/cluster_time.h"
#include "common/base/log.h"

namespace lumeofs::chunkd {

Admission::Admission(Loop& loop, std::shared_ptr<auth::TokenKeys> keys, NodeId self)
    : loop_(loop), keys_(std::move(keys)), self_(self) {
    if (keys_)
        keys_->gatekeeper = [this](const Hello& caller, const auto&) { return admit(caller); };
}

Admission::~Admission() {
    if (keys_) keys_->gatekeeper = [](const auto&...) { return Status(Errc::shutting_down); };
}

// A ticket without an end is that of our own lumeofs-http. One that was issued while the clock was
// ahead would outlast the time for which a revoked key is barred, and so would a capability.
Status Admission::admit(const Hello& caller) const {
    const Login& login = caller.login;
    if (barred_.contains(login.credential))
        return Status(Errc::acces, fmt::format("key {} is no longer valid", login.credential));
    if (login.valid_until == 0 || !offsets_.contains(0)) return {};
    const Nanos now = loop_.now() + offsets_.at(0);
    Nanos latest = now;  // the leader of each volume issues tickets by its own clock
    for (const auto& [group, offset] : offsets_) latest = std::max(latest, loop_.now() + offset);
    if (login.valid_until > auth::ticket_time(latest + auth::kTicketLife + kClockErrorMax))
        return Status(Errc::acces, "the ticket is from the future");
    const bool is_late = login.valid_until < auth::ticket_time(now);
    return is_late ? Status(Errc::acces, "the ticket has expired") : Status();
}

void Admission::hear(const wire::KeysGivenT* given, RpcServer& server) {
    if (!keys_ || !given) return;
    keys_->take(*given);
    renewal_.tick(server, keys_->current().generation, loop_.now());
    barred_ = {given->barred.begin(), given->barred.end()};
    server.close_if([this](const RpcPeer& peer) {
        const Login& login = peer.hello().login;
        return login.is_set() &&
               (barred_.contains(login.credential) || !keys_->of(login.generation));
    });
}

bool Admission::is_sealed(uint64_t chunk, const wire::CapabilityT& capability) {
    return std::ranges::any_of(keys_->tokens(), [&](const auth::Token& own) {
        auto sealer = sealers_.find(own.generation);
        if (sealer == sealers_.end())
            sealer = sealers_.emplace(own.generation, auth::seal_secret(own.secret)).first;
        return auth::has_seal(sealer->second, self_, chunk, capability);
    });
}

// Another chunkd reads the origin of a clone, and forwards the write of a client as it came.
// A shard is served only to a stripe that names its chunk.
bool Admission::allows(const Hello& caller, const Use& use) {
    const bool is_chunkd = caller.role == Role::chunkd;
    if (!keys_ || keys_->optional || (is_chunkd && !use.writes)) return true;
    const wire::CapabilityT* given = use.grant ? use.grant->capability.get() : nullptr;
    const auto offset = given ? offsets_.find(group_of(ChunkId{use.grant->chunk})) : offsets_.end();
    if (offset == offsets_.end()) return false;
    const uint64_t limit = use.writes ? given->write_limit : given->read_limit;
    const Nanos now = loop_.now() + offset->second;
    return (is_chunkd || given->credential == caller.login.credential) &&
           !barred_.contains(given->credential) && given->writer == use.writer &&
           use.offset <= limit && use.length <= limit - use.offset && limit > 0 &&
           now <= given->until_ns &&
           given->until_ns <= now + auth::kCapabilityLife + kClockErrorMax &&
           (!use.grant->stripe || use.grant->stripe->chunk == use.grant->chunk) &&
           is_sealed(use.grant->chunk, *given);
}

}  // namespace lumeofs::chunkd
