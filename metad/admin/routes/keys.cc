// SPDX-License-Identifier: Apache-2.0
// The generations of the cluster key (metad/leader/porter.h), and what programs ask about
// logins.
#include "common/auth/certificate.h"
#include "common/base/text.h"
#include "common/base/words.h"
#include "common/rpc/key_renewal.h"
#include "common/wire/codec.h"
#include "common/wire/frame.h"
#include "metad/admin/health/gather.h"
#include "metad/admin/routes.h"
#include "metad/admin/routes/not_yet.h"
#include "metad/leader/porter.h"
#include "metad/namespace/records/cluster.h"

namespace lumeofs::metad {
namespace {

constexpr size_t kHoldersNamed = 20;
constexpr Nanos kGatewayAsksWithin = 20 * kSecond;  // for a newer key; otherwise it is offline
constexpr size_t kReconnectsAtOnce = 100;           // that a metad takes without a noticeable pause

// `then` gets a sentence for each of the other metads whose answer is not good.
void ask_other_metads(Office& at,
                      const ApiRequest& request,
                      const std::function<bool(const ApiAnswer&)>& is_good,
                      const std::function<void(std::vector<std::string>)>& then) {
    std::vector<std::string> addresses, names;
    for (const auto& member : at.leader.consensus.status().members) {
        if (member.node == at.here.self()) continue;
        addresses.push_back(member.address);
        names.push_back(metad_name(member.node));
    }
    const auto answered = [=](const std::vector<ApiAnswer>& answers) {
        std::vector<std::string> lacking;
        for (size_t i = 0; i < answers.size(); ++i) {
            if (!answers[i].is_ok()) {
                lacking.push_back(fmt::format("{} ({})", names[i], answers[i].error_text()));
            } else if (!is_good(answers[i])) {
                lacking.push_back(names[i]);
            }
        }
        then(lacking);
    };
    at.here.asker.ask_all(addresses, request, kRpcTimeout, at.leader.guarded(answered));
}

// Several hosts may have one key, so its renewal by one of them says nothing about the others.
void add_mounts_behind(Office& at, uint16_t current, std::vector<std::string>& behind) {
    Leader& leader = at.leader;
    const auto lags = [&](uint64_t id, uint64_t generation) {
        const wire::CredentialT* key = leader.state.credential(id);
        return key && key->generation == current && generation < current &&
               !leader.passes.has_ended(id);
    };
    const auto add_dormant = [&](const Json& holders, const std::string& option) {
        for (const Json& one : holders.items()) {
            if (!lags(one["key"].number(), one["generation"].number())) continue;
            behind.push_back(fmt::format("{} (if it is gone: `lumeofs client evict {}{}`)",
                                         one["client"].text(),
                                         one["session"].text(),
                                         option));
        }
    };
    for (const auto& [id, live] : leader.clients.sessions) {
        if (!leader.clients.leases.is_dormant(id) && lags(live.credential, live.key_generation))
            behind.push_back(client_name(leader.state, id));
    }
    add_dormant(dormant_key_holders(at), "");
    for (const VolumeFacts& one : at.jobs.volumes.facts()) {
        const std::string& volume = one.volume.name;
        if (!one.leader() && leader.settings.keys->oldest().generation < current)
            behind.push_back("any mounts of the unreachable volume " + volume);
        for (const Json& used : one.share["keys"].items()) {
            if (const uint64_t id = used["id"].number(); lags(id, used["generation"].number()))
                behind.push_back(name_of(*leader.state.credential(id)) + " on a mount of " +
                                 volume);
        }
        add_dormant(one.share["dormant"], " --volume " + volume);
    }
}

// The holders that are running, and so renew their keys by themselves.
void add_running_behind(Office& at, uint16_t current, std::vector<std::string>& behind) {
    Leader& leader = at.leader;
    const Nanos lately = leader.loop.now() - kGatewayAsksWithin;
    for (const auto& [id, key] : leader.state.credentials()) {
        if (leader.passes.has_ended(id)) continue;
        const auto asks_with_old_key = [=, own = id](const auto& login) {
            return login.first.first == own && login.first.second < current &&
                   login.second > lately;
        };
        const NodeId chunkd{key.node};
        const bool lags = key.generation < current;
        // A new leader may not have heard the gateway yet.
        if (key.gateway ? (lags && leader.since > lately) ||
                              std::ranges::any_of(at.gateway_logins, asks_with_old_key)
                        : lags && chunkd && !leader.is_removed(chunkd) &&
                              leader.chunkds.nodes.may_serve(chunkd))
            behind.push_back(name_of(key));
    }
    for (const auto& [id, live] : leader.clients.sessions) {
        if (live.credential != 0 && live.key_generation < current &&
            !leader.clients.leases.is_dormant(id) && !leader.passes.has_ended(live.credential))
            behind.push_back(client_name(leader.state, id));
    }
    for (const VolumeFacts& one : at.jobs.volumes.facts()) {
        for (const Json& used : one.share["keys"].items()) {
            const wire::CredentialT* key = leader.state.credential(used["id"].number());
            if (key && used["generation"].number() < current && !leader.passes.has_ended(key->id))
                behind.push_back(name_of(*key) + " on a mount of " + one.volume.name);
        }
    }
}

// Those who would be locked out if only the current generation counted.
void find_behind(Office& at,
                 const std::function<void(const std::vector<std::string>&)>& then,
                 bool only_running = false) {
    const uint16_t current = at.leader.settings.keys->current().generation;
    const auto uses_it = [current](const ApiAnswer& metad) {
        return metad.json["key_generation"].number() == current;
    };
    const auto add_others = [=, &at](std::vector<std::string> behind) {
        if (only_running) {
            add_running_behind(at, current, behind);
            return then(behind);
        }
        for (const auto& [id, key] : at.leader.state.credentials()) {
            if (at.leader.passes.has_ended(id) || at.leader.is_removed(NodeId{key.node})) continue;
            if (needs_reissue(key, current) && !key.manages) {
                behind.push_back(
                    name_of(key) +
                    (key.issuer == 0
                         ? fmt::format(" (`lumeofs token reissue {}`)", id)
                         : fmt::format(" (to be reissued by its manager, key {})", key.issuer)));
            } else if (needs_reissue(key, current) || key.generation < current) {
                behind.push_back(name_of(key));
            }
        }
        add_mounts_behind(at, current, behind);
        then(behind);
    };
    at.jobs.volumes.survey([=, &at] {
        ask_other_metads(at, {"GET", "/status"}, uses_it, add_others);
    });
}

// Tokens that were given out in an older generation, and of which one copy is renewed. Nobody can
// know of further copies.
std::vector<Json> find_copied(Leader& leader) {
    const auto rotation = record::KeyGeneration::load(leader.records(), record::KeyStage::current);
    std::vector<Json> names;
    for (const auto& [id, key] : leader.state.credentials()) {
        if (rotation && key.made_ns < rotation->since && key.generation >= rotation->generation &&
            key.node == 0 && key.issuer == 0 && !leader.passes.has_ended(id))
            names.emplace_back(name_of(key));
    }
    return names;
}

// How long retiring should wait for KeyRenewal, because too many would reconnect at once.
Nanos renewal_left(Office& at) {
    Leader& leader = at.leader;
    const auto rotation = record::KeyGeneration::load(leader.records(), record::KeyStage::current);
    const size_t connections = leader.clients.sessions.size() +
                               (at.jobs.volumes.facts().size() + 1) * leader.chunkds.nodes.size();
    if (!rotation || connections <= kReconnectsAtOnce) return 0;
    constexpr Nanos kWhole = KeyRenewal::kDelay + KeyRenewal::kDuration + 5 * kBeat;
    return std::max<Nanos>(kWhole - std::abs(leader.cluster_time() - rotation->since), 0);
}

Json generations_json(Office& at, const std::vector<std::string>& behind) {
    Leader& leader = at.leader;
    const auth::ClusterKeys& keys = *leader.settings.keys;
    std::vector<Json> former;
    for (const record::FormerMetad& one : former_metads_with_key(leader))
        former.push_back(
            {{"id", metad_name(one.node)}, {"host", one.host}, {"generation", one.generation}});
    return {{"current", keys.current().generation},
            {"oldest", keys.oldest().generation},
            {"behind", std::vector<Json>(behind.begin(), behind.end())},
            {"maybe_copied", find_copied(leader)},
            {"former_metads", former},
            {"retire_after_ms", renewal_left(at) / kMillisecond}};
}

void commit_generation(Office& at,
                       record::KeyStage stage,
                       uint16_t generation,
                       const ApiDone& done) {
    at.leader.propose(record::KeyGeneration{stage, generation}.save(), on_success(done, [=, &at] {
                          const Status kept =
                              follow_generations(at.leader.state, *at.leader.settings.keys);
                          kept.is_ok() ? show_keys(at, {}, done) : done(api_error(kept));
                      }));
}

void spread(Office& at, const ApiRequest& request, const auth::Token& key, const ApiDone& done) {
    if (const Status kept = at.leader.settings.keys->hold(key); !kept.is_ok())
        return done(api_error(kept));
    const ApiRequest hold{"POST", "/login/hold", {{"key", auth::token_line(key)}}};
    const auto offer = [=, &at](const ApiDone& answer) {
        const auto then = [=, &at](const std::vector<std::string>& lacking) {
            if (lacking.empty())
                return commit_generation(at, record::KeyStage::current, key.generation, answer);
            answer(not_yet(api_error(
                409,
                "busy",
                fmt::format("nothing has changed: every metadata server must accept the new "
                            "key, and {} did not",
                            fmt::join(lacking, ", ")),
                "lumeofs raft")));
        };
        ask_other_metads(at, hold, &ApiAnswer::is_ok, then);
    };
    // Only the offer is repeated, because each run of the handler uses up a generation.
    repeat_until_ready(at.leader.loop, at.leader.guarded(offer), done, request.is_awaited);
}

ApiAnswer not_for_caller() {
    return api_error(Status(Errc::perm, "your key does not permit this"));
}

}  // namespace

Json dormant_key_holders(Office& at) {
    std::vector<Json> holders;
    for (const LiveSession* session : at.jobs.writers.dormant_at_risk()) {
        if (session->credential == 0) continue;
        holders.push_back({{"session", session->id.value},
                           {"client", excerpt(client_name(at.leader.state, session->id))},
                           {"key", session->credential},
                           {"generation", session->key_generation}});
    }
    return holders;
}

void show_keys(Office& at, const ApiRequest&, const ApiDone& done) {
    if (const auto keys = keys_of(at.here); !keys) return done(api_error(keys.status()));
    find_behind(at, [=, &at](const auto& behind) { done({200, generations_json(at, behind)}); });
}

void rotate_key(Office& at, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(auth::ClusterKeys* const keys, keys_of(at.here));
    const uint16_t newest =
        std::max(generation_called(at.leader.state, record::KeyStage::newest),
                 std::ranges::max(keys->tokens(), {}, &auth::Token::generation).generation);
    if (at.is_rotating || newest == UINT16_MAX)
        return done(api_error(409, "busy", "a rotation is in progress", "lumeofs key"));
    at.is_rotating = true;
    const ApiDone ended = [&at, done](const ApiAnswer& answer) {
        at.is_rotating = false;
        done(answer);
    };
    auth::Token key = keys->current();
    key.generation = static_cast<uint16_t>(newest + 1);
    key.secret = auth::Secret::random();
    at.leader.propose(record::KeyGeneration{record::KeyStage::newest, key.generation}.save(),
                      on_success(ended, [=, &at] { spread(at, request, key, ended); }));
}

void retire_keys(Office& at, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(auth::ClusterKeys* const keys, keys_of(at.here));
    if (const Status kept = follow_generations(at.leader.state, *keys); !kept.is_ok())
        return done(api_error(kept));
    const auto retire = [=, &at, current = keys->current().generation](const auto& behind) {
        if (behind.empty()) return commit_generation(at, record::KeyStage::oldest, current, done);
        const std::span named(behind.begin(), std::min(behind.size(), kHoldersNamed));
        done(api_error(409,
                       "busy",
                       fmt::format("an older key is still used by {}{}. Running servers and mounts "
                                   "renew their keys automatically; revoke any key that is no "
                                   "longer needed. A host's mounts use its /etc/lumeofs/client.key",
                                   fmt::join(named, ", "),
                                   named.size() < behind.size() ? " and others" : ""),
                       "lumeofs key renew --key FILE"));
    };
    find_behind(at, retire, request.arguments["anyway"].flag());
}

// The administrator vouches for the disks of that host. It may have run several metads.
void forget_former_metads(Office& at, const ApiRequest& request, const ApiDone& done) {
    for (const record::FormerMetad& one : record::FormerMetad::load_all(at.leader.records())) {
        if (one.host != request.subject) continue;
        // Not from inside the apply of the erasure.
        const Task next = [=, &at] {
            at.leader.loop.post(
                at.leader.guarded([=, &at] { forget_former_metads(at, request, done); }));
        };
        return at.leader.propose(one.save().as_erasure(), on_success(done, next));
    }
    show_keys(at, request, done);
}

// --- between programs

void hold_key(Here& here, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(auth::ClusterKeys* const keys, keys_of(here));
    if (!request.from.login.is_set() || request.from.login.credential != 0)
        return done(not_for_caller());
    LFS_OR_ANSWER(const auth::Token key, auth::parse_token(request.arguments["key"].text()));
    const Status kept = keys->hold(key);
    done(kept.is_ok() ? ApiAnswer{200, Json::object()} : api_error(kept));
}

// For a new host, which may never get the cluster key.
void issue_host_certificate(Here& here, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(const auth::ClusterKeys* const keys, keys_of(here));
    if (!request.from.login.is_set()) return done(not_for_caller());
    std::vector<std::string> names;
    for (const Json& name : request.arguments["names"].items()) names.push_back(name.text());
    LFS_OR_ANSWER(const auth::Certificate authority, auth::derive_authority(keys->current()));
    const auto made = auth::issue_certificate(authority, names, auth::kUsualCertificateDays);
    if (!made) return done(api_error(400, "bad_request", made.status().text()));
    done({200, {{"pem", made->certificate + made->key}, {"authority", authority.certificate}}});
}

void give_tickets(Here& here, const ApiRequest& request, const ApiDone& done) {
    if (!request.from.login.is_set()) return done(not_for_caller());
    const auth::ClusterKeys& keys = *here.service.settings().keys;
    wire::KeysGivenT given;
    for (const auto& [address, chunkd] : chunkd_keys(here.state))
        add_ticket(keys, address, chunkd, request.from, here.loop.wall_now(), &given);
    done({200, {}, std::string(as_text(wire::encode<wire::KeysGiven>(given)))});
}

// The caller asks again with what he has got, when that is on his disk.
void renew_key(Office& at, const ApiRequest& request, const ApiDone& done) {
    const Hello& from = request.from;
    if (from.login.credential == 0) return done(not_for_caller());
    const auth::Token token =
        at.leader.settings.keys->token_for(from.role, from.node, from.login.credential);
    const std::vector<uint64_t> replaced = predecessors_of(at.leader.state, token.id);
    const ApiAnswer answer{200,
                           {{"key", auth::token_line(token)},
                            {"replaces", std::vector<Json>(replaced.begin(), replaced.end())}}};
    const wire::CredentialT* found = at.leader.state.credential(token.id);
    if (found && found->gateway)
        at.gateway_logins[{token.id, from.login.generation}] = at.leader.loop.now();
    if (!found || !found->manages) {
        return at.leader.passes.note_generation(
            token.id, from.login.generation, [done, answer] { done(answer); });
    }
    wire::CredentialT manager = *found;
    if (!note_stored(from.login.generation, &manager)) return done(answer);
    at.leader.passes.save({manager}, [=, &at](const Status& saved) {
        if (saved.code() == Errc::conflict) return renew_key(at, request, done);
        done(saved.is_ok() ? answer : api_error(saved));
    });
}

// For an HTTP door: whose token a visitor has shown.
void check_token(Here& here, const ApiRequest& request, const ApiDone& done) {
    const Hello& from = request.from;
    if (!from.login.is_set() || (from.login.credential != 0 && from.role != Role::chunkd))
        return done(not_for_caller());
    auth::ClusterKeys& keys = *here.service.settings().keys;
    const Result<auth::Token> shown = auth::parse_token(request.arguments["token"].text());
    Status status = shown.status();
    if (shown && (shown->id == 0 || !keys.of(shown->generation) ||
                  *shown != keys.token_for(shown->role, {}, shown->id, shown->generation))) {
        status = Status(Errc::acces, "this cluster does not know that key");
    }
    Hello visitor;
    if (shown) visitor.login = {shown->generation, shown->id};
    if (status.is_ok()) status = keys.admit(visitor, request.arguments["address"].text());
    if (!status.is_ok()) return done(api_error(401, "token_required", status.text()));
    const wire::CredentialT* key = here.state.credential(shown->id);
    done({200, {{"role", role_name(shown->role)}, {"name", key ? name_of(*key) : "key 1"}}});
}

}  // namespace lumeofs::metad
