// SPDX-License-Identifier: Apache-2.0
#include "metad/leader/porter.h"

#include "common/base/log.h"
#include "common/base/network.h"
#include "common/base/words.h"

namespace lumeofs::metad {
namespace {

// A mount believes only the leader that its key has ended, and asks once a beat.
constexpr Nanos kTimeToHear = 3 * kBeat;
// A running chunkd tries again at least once a second.
constexpr Nanos kRefusalRemembered = 10 * kSecond;

// The check at the start sees only the last checkpoint, and the log may retire the key after it.
Status check_not_retired(ClusterReads& state, const auth::ClusterKeys& keys) {
    if (check_has_generation(keys, generation_called(state, record::KeyStage::oldest)).is_ok())
        return {};
    return Status(Errc::acces, check_key_is_current(state, keys, "the metad's cluster.key").text());
}

}  // namespace

std::string name_of(const wire::CredentialT& key) {
    return fmt::format("key {} (\"{}\")", key.id, key.name);
}

Status check_in_force(const wire::CredentialT& key, Nanos now) {
    std::string why;
    if (key.revoked_ns != 0) {
        why = fmt::format("was revoked on {} by {}", date_text(key.revoked_ns), key.revoked_by);
    } else if (key.expires_ns != 0 && key.expires_ns <= now) {
        why = "expired on " + date_text(key.expires_ns);
    } else if (Role{key.role} == Role::join && key.uses_left == 0) {
        why = "is used up";
    }
    return why.empty() ? Status() : Status(Errc::acces, name_of(key) + " " + why);
}

std::vector<uint64_t> predecessors_of(ClusterReads& state, uint64_t credential) {
    std::vector<uint64_t> found;
    for (const wire::CredentialT* key = state.credential(credential);
         key && key->replaces != 0 && key->replaces < key->id;
         key = state.credential(key->replaces))
        found.push_back(key->replaces);
    return found;
}

uint64_t origin_of(ClusterReads& state, uint64_t credential) {
    const std::vector<uint64_t> earlier = predecessors_of(state, credential);
    return earlier.empty() ? credential : earlier.back();
}

bool have_same_origin(ClusterReads& state, uint64_t one, uint64_t other) {
    return origin_of(state, one) == origin_of(state, other);
}

Nanos end_of_key(const wire::CredentialT& key) {
    return key.revoked_ns != 0 ? key.revoked_ns : key.expires_ns;
}

std::vector<const wire::CredentialT*> with_successors(ClusterReads& state, uint64_t manager) {
    std::vector<const wire::CredentialT*> found;
    for (const wire::CredentialT* key = state.credential(manager); key;
         key = key->successor > key->id ? state.credential(key->successor) : nullptr)
        found.push_back(key);
    return found;
}

const wire::CredentialT& deciding_key(ClusterReads& state,
                                      const wire::CredentialT& key,
                                      Nanos now) {
    const auto is_over = [now](const wire::CredentialT* one) {
        return one->revoked_ns != 0 || (one->expires_ns != 0 && one->expires_ns <= now);
    };
    if (key.issuer == 0 || is_over(&key)) return key;
    const auto managers = with_successors(state, key.issuer);
    if (managers.empty() || !std::ranges::all_of(managers, is_over)) return key;
    return *std::ranges::max(managers, {}, [](const auto* one) { return end_of_key(*one); });
}

bool needs_reissue(const wire::CredentialT& key, uint16_t current) {
    return key.stored_generation != 0 && key.stored_generation < current;
}

bool note_stored(uint16_t generation, wire::CredentialT* key) {
    const bool was_older = needs_reissue(*key, generation);
    if (was_older) key->stored_generation = generation;
    if (key->generation >= generation) return was_older;
    key->generation = generation;
    return true;
}

std::map<std::string, auth::ChunkdKey> chunkd_keys(ClusterReads& state) {
    std::map<std::string, auth::ChunkdKey> keys;
    for (const auto& [id, key] : state.credentials()) {
        const NodeId node{key.node};
        const auto row = node && key.revoked_ns == 0 ? state.node(node) : std::nullopt;
        if (row && !state.is_removed(node)) keys[row->address] = {node, id, key.generation};
    }
    return keys;
}

uint16_t generation_called(ClusterReads& state, record::KeyStage stage) {
    const auto stored = record::KeyGeneration::load(state.records(), stage);
    return stored ? stored->generation : 0;
}

Status follow_generations(ClusterReads& state, auth::ClusterKeys& keys) {
    LFS_TRY(keys.use(generation_called(state, record::KeyStage::current)));
    return keys.retire_below(generation_called(state, record::KeyStage::oldest));
}

Status check_has_generation(const auth::ClusterKeys& keys, uint16_t in_use) {
    if (keys.of(in_use) || keys.current().generation > in_use) return {};
    return Status(Errc::config,
                  fmt::format("lacks key generation {}, which the cluster uses: it has generation "
                              "{}, from before a rotation",
                              in_use,
                              keys.current().generation));
}

Status check_key_is_current(ClusterReads& state,
                            const auth::ClusterKeys& keys,
                            const std::string& file) {
    const Status fits =
        check_has_generation(keys, generation_called(state, record::KeyStage::current));
    if (fits.is_ok()) return fits;
    return Status(Errc::config,
                  fmt::format("{} {}. Copy it from another metad. If no host has it, see --new-key "
                              "in BACKUP.md",
                              file,
                              fits.text()));
}

Porter::Porter(Loop& loop, ClusterView& cluster, auth::ClusterKeys& keys, RpcServer& server)
    : loop_(loop),
      state_(cluster.state),
      consensus_(cluster.consensus),
      clock_(cluster.key_clock),
      keys_(keys),
      server_(server),
      timer_(loop) {
    keys_.gatekeeper = [this](const Hello& caller, const auto& from) {
        return admit(caller, from);
    };
    keys_.on_refusal = [this](const Hello& caller) { note_refusal(caller); };
    ignore(follow_generations(state_, keys_), "the next tick repeats it, and logs a failure");
    keys_.own_ticket = [this](const auto& to, const Hello& own) { return own_ticket(to, own); };
    timer_.repeat(kBeat / 2, [this] { tick(); });
}

Porter::~Porter() {
    keys_.gatekeeper = [](const Hello&, const std::string&) { return Status(Errc::shutting_down); };
    keys_.own_ticket = nullptr;
    keys_.on_refusal = [](const Hello&) {};
}

Status Porter::check(const Hello& caller) {
    const uint64_t id = caller.login.credential;
    if (id == 0) return {};
    if (const wire::CredentialT* key = state_.credential(id)) {
        const Nanos now = clock_.now(loop_);
        const wire::CredentialT& deciding = deciding_key(state_, *key, now);
        const Status force = check_in_force(deciding, now);
        return &deciding == key ? force : force.with_context("the issuer of " + name_of(*key));
    }
    if (id == auth::kFirstAdmin && state_.credentials().empty()) return {};
    if (state_.cluster().generation != 0) {
        return Status(
            Errc::acces,
            fmt::format("unknown key {}: the metadata was restored to a state without it. "
                        "Create a new one with `lumeofs token create`, and join again "
                        "(BACKUP.md)",
                        id));
    }
    return Status(Errc::acces,
                  fmt::format("unknown key {}. Create one: lumeofs token create. If the metads "
                              "started on empty disks, mount theirs, or restore them (BACKUP.md)",
                              id));
}

Status Porter::admit(const Hello& caller, const std::string& address) {
    if (!trouble_.empty()) LFS_TRY(check_not_retired(state_, keys_));
    const wire::CredentialT* key = state_.credential(caller.login.credential);
    if (Status refusal = check(caller); !refusal.is_ok()) {
        if (key || consensus_.is_ready_leader()) return refusal;
        // The key may be in entries that are not applied here yet.
        const ConsensusStatus log = consensus_.status();
        if (!log.last) {  // a refusal would end a mount that boots together with this host
            return Status(Errc::not_leader,
                          "it has no metadata, so it cannot check this key. Is its disk mounted?");
        }
        if (log.leader && log.applied >= log.last) return refusal;
        std::string why = "it cannot check this key until it has caught up with a leader";
        if (state_.cluster().generation != 0) why += "; so far: " + std::string(refusal.text());
        return Status(Errc::not_leader, why);
    }
    if (caller.role == Role::chunkd) keys_.refused_chunkds.erase(caller.node);
    const auto has_caller = [&address](const std::string& text) {
        const std::optional<Network> network = Network::parse(text);
        return network && network->contains(address);
    };
    if (!key || key->networks.empty() || std::ranges::any_of(key->networks, has_caller)) return {};
    return Status(Errc::acces,
                  fmt::format("{} is allowed only from {}, not from {}",
                              name_of(*key),
                              fmt::join(key->networks, ", "),
                              host_of(address)));
}

// Only registered chunkds are noted, which bounds the list.
void Porter::note_refusal(const Hello& caller) {
    if (caller.role != Role::chunkd || !state_.node(caller.node)) return;
    const uint16_t generation = caller.login.generation;
    const wire::CredentialT* key = state_.credential(caller.login.credential);
    std::string reason;
    if (!caller.login.is_set()) {
        reason = "it has no key";
    } else if (!key) {
        reason = fmt::format("the metadata does not know its key {}", caller.login.credential);
    } else if (const Status force = check(caller); !force.is_ok()) {
        reason = force.text();
    } else if (!keys_.of(generation)) {
        reason = fmt::format("its key has generation {}, and cluster.key has generation {}",
                             generation,
                             keys_.current().generation);
    } else {
        reason =
            fmt::format("its key does not derive from generation {} in cluster.key", generation);
    }
    keys_.refused_chunkds[caller.node] = {reason, loop_.now()};
}

std::optional<auth::Pass> Porter::own_ticket(const std::string& address, Hello own) {
    if (own.role == Role::metad) return std::nullopt;
    const auto chunkds = chunkd_keys(state_);
    const auto there = chunkds.find(address);
    if (there == chunkds.end() || !keys_.of(there->second.generation)) return std::nullopt;
    own.login = {.valid_until = auth::ticket_time(loop_.wall_now() + auth::kTicketLife)};
    return keys_.ticket_for(there->second, own);
}

void Porter::tick() {
    clock_.now(loop_);  // to notice when a step happens
    const Status in_force = check_not_retired(state_, keys_);
    const Status followed = in_force.is_ok() ? follow_generations(state_, keys_) : in_force;
    if (std::exchange(trouble_, std::string(followed.text())) != followed.text() &&
        !followed.is_ok())
        LFS_LOG(error, "the cluster key is not renewed: {}", followed.text());
    renewal_.tick(server_, keys_.current().generation, loop_.now());
    std::erase_if(keys_.refused_chunkds, [this](const auto& one) {
        return loop_.now() - one.second.at > kRefusalRemembered;
    });
    const auto before = std::exchange(refused_since_, {});
    server_.close_if([&](const RpcPeer& peer) {
        const Login& login = peer.hello().login;
        if (login.is_set() && (!in_force.is_ok() || !keys_.of(login.generation))) return true;
        if (check(peer.hello()).is_ok()) return false;
        const auto known = before.find(login.credential);
        const Nanos since = known == before.end() ? loop_.now() : known->second;
        refused_since_[login.credential] = since;
        return loop_.now() - since >= kTimeToHear;
    });
}

}  // namespace lumeofs::metad
