// SPDX-License-Identifier: Apache-2.0
// Credentials: made, listed, revoked; and the enrolment of daemons.
#include <algorithm>
#include <cstring>

#include "common/base/text.h"
#include "common/base/words.h"
#include "common/wire/frame.h"
#include "metad/admin/audit.h"
#include "metad/admin/health/encryption.h"
#include "metad/admin/routes.h"
#include "metad/admin/routes/key_rights.h"
#include "metad/admin/routes/managers.h"
#include "metad/admin/routes/s3_credentials.h"
#include "metad/leader/porter.h"
#include "metad/sessions/session_service.h"

namespace lumeofs::metad {
namespace {

constexpr size_t kKeyNameMax = 64;
constexpr ptrdiff_t kIssuedKeysMax = 10'000;
constexpr NodeId kFirstChunkd{101};

std::string ids_text(const wire::ExportT& exported) {
    const wire::IdMap* ids = exported.ids.get();
    if (!ids) return exported.no_manage ? "root, no management" : "root";
    if (ids->hides()) return fmt::format("{}-{}={}", ids->first(), ids->last(), ids->to());
    if (ids->first() <= ids->last()) return "root squashed";
    return fmt::format("as {}:{}", ids->other_uid(), ids->other_gid());
}

wire::CredentialT new_key(Leader& leader, const ApiRequest& request, Role role) {
    const Credentials& all = leader.state.credentials();
    wire::CredentialT key;
    // The id makes the secret, and older metadata would count to it again [99 an id comes back].
    key.id = std::max({auth::kFirstAdmin + 1,
                       all.empty() ? 0 : all.rbegin()->first + 1,
                       static_cast<uint64_t>(leader.loop.wall_now() / kSecond)});
    key.role = static_cast<uint8_t>(role);
    key.generation = leader.settings.keys->current().generation;
    key.made_ns = leader.loop.wall_now();
    key.made_by = request.caller;
    return key;
}

// By its id, or by its name if it is in force. Each issuer has its own names. Issuer 0, the
// administrators, finds every key by its id.
const wire::CredentialT* find_key(Leader& leader, const std::string& text, uint64_t issuer) {
    if (const auto number = parse_number(text)) {
        const wire::CredentialT* key = leader.state.credential(*number);
        return key && (issuer == 0 || key->issuer == issuer) ? key : nullptr;
    }
    for (const auto& [id, key] : leader.state.credentials()) {
        if (key.issuer == issuer && key.name == text && !leader.passes.has_ended(id)) return &key;
    }
    return nullptr;
}

// The same, or else the newest expired key of that name.
const wire::CredentialT* find_key_even_expired(Leader& leader,
                                               const std::string& text,
                                               uint64_t issuer) {
    const wire::CredentialT* found = find_key(leader, text, issuer);
    if (found) return found;
    for (const auto& [id, key] : leader.state.credentials()) {
        if (key.issuer == issuer && key.name == text && key.revoked_ns == 0) found = &key;
    }
    return found;
}

ApiAnswer no_such_key(const ApiRequest& request) {
    return api_error(
        404, "not_found", "no valid key is named " + request.subject, "lumeofs token list");
}

Result<wire::CredentialT> key_to_continue(Leader& leader, const std::string& text) {
    const wire::CredentialT* key = find_key_even_expired(leader, text, 0);
    if (!key)
        return Status(Errc::noent,
                      "no key is named " + excerpt(text) + ": see `lumeofs token list`");
    if (const Status ended = check_in_force(*key, 0); !ended.is_ok())
        return Status(Errc::conflict, ended.text());
    if (const wire::CredentialT* other = find_key(leader, key->name, key->issuer);
        other && other != key)
        return Status(Errc::conflict, name_of(*other) + " has taken the name of that key");
    LFS_TRY(check_bucket_key(leader, *key));
    return *key;
}

Status check_key_name(const ApiRequest& request, const std::string& name) {
    const auto is_plain = [](unsigned char c) { return std::isalnum(c) || strchr("._-@", c); };
    if (name.empty()) return Status(Errc::inval, "--name is required");
    if (name.size() > kKeyNameMax || parse_number(name) || name.find('\0') != std::string::npos ||
        !std::ranges::all_of(name, is_plain)) {
        return wrong_argument(
            request, "name", "up to 64 letters, digits and ._-@ (not only digits)");
    }
    return {};
}

Status check_room_for_key(Leader& leader, uint64_t issuer) {
    const auto counts = [issuer](const auto& one) {
        return one.second.issuer == issuer && one.second.revoked_ns == 0;
    };
    if (issuer == 0 || std::ranges::count_if(leader.state.credentials(), counts) < kIssuedKeysMax)
        return {};
    return Status(Errc::nospc,
                  fmt::format("a manager has at most {} keys: revoke some", kIssuedKeysMax));
}

std::string_view key_kind(const wire::CredentialT& key) {
    if (key.mirror) return "mirror";
    if (key.manages) return "manager";
    if (key.gateway) return "gateway";
    if (key.s3) return "s3";
    return role_name(Role{Role{key.role} == Role::join ? key.enrols : key.role});
}

Json key_json(Leader& leader, const wire::CredentialT& key, Nanos now) {
    const Role role{key.role};
    const wire::CredentialT& deciding = deciding_key(leader.state, key, now);
    const Status force = check_in_force(deciding, now);
    const bool is_expired = deciding.expires_ns != 0 && deciding.expires_ns <= now;
    const auto& keys = leader.settings.keys;
    const wire::ExportT* exported = key.exported.get();
    std::string opens = exported ? exported->path : "";
    if (exported && exported->group) {
        const Volume* volume = leader.cluster->map().find(*exported->group);
        opens.insert(0, "@" + (volume ? volume->name : std::string(kDefaultVolume)));
    }
    return {
        {"id", std::to_string(key.id)},
        {"name", key.name},
        {"role", key_kind(key)},
        {"state",
         force.is_ok()              ? (leader.is_removed(NodeId{key.node}) ? "removed" : "valid")
         : deciding.revoked_ns != 0 ? "revoked"
         : is_expired               ? "expired"
                                    : "used"},
        {"export", Json::unless_empty(opens)},
        {"bucket", Json::unless_empty(key.bucket)},
        {"public", key.is_public},
        {"access", exported ? Json(exported->read_only ? "ro" : "rw") : Json()},
        {"ids", exported ? Json(ids_text(*exported)) : Json()},
        {"networks", Json::unless_empty(fmt::format("{}", fmt::join(key.networks, ",")))},
        {"max_ops", key.max_ops == 0 ? Json() : Json(key.max_ops)},
        {"uses_left", role == Role::join ? Json(key.uses_left) : Json()},
        {"generation", key.generation},
        {"needs_reissue", force.is_ok() && keys && needs_reissue(key, keys->current().generation)},
        {"issuer", key.issuer == 0 ? Json() : Json(std::to_string(key.issuer))},
        {"snapshot", exported && exported->snapshot != 0 ? Json(exported->snapshot) : Json()},
        {"made_at", date_text(key.made_ns)},
        {"made_by", key.made_by},
        {"replaces", key.replaces == 0 ? Json() : Json(std::to_string(key.replaces))},
        {"expires_in_seconds",
         force.is_ok() && key.expires_ns != 0 ? Json((key.expires_ns - now) / kSecond) : Json()},
        {"expires_soon",
         force.is_ok() &&
             ExpiringKey{.made = key.made_ns, .expires = key.expires_ns}.expires_soon(now)},
        {"expires_at", key.expires_ns == 0 ? Json() : Json(date_text(key.expires_ns))}};
}

// The whole order begins anew if another change has come first.
void save_keys(Office& at,
               std::vector<wire::CredentialT> rows,
               AskLeader* order,
               const ApiRequest& request,
               const ApiDone& done,
               const Task& then) {
    at.leader.passes.save(std::move(rows), [=, &at](const Status& status) {
        if (status.code() == Errc::conflict) return order(at, request, done);
        status.is_ok() ? then() : done(api_error(status));
    });
}

std::vector<Json> metads_json(Leader& leader) {
    std::vector<Json> metads;
    for (const auto& member : leader.consensus.status().members) {
        metads.push_back({{"node_id", member.node.value},
                          {"address", member.address},
                          {"votes", !member.learner},
                          {"answers", answers(member)}});
    }
    return metads;
}

Json new_token_json(Leader& leader,
                    const auth::ClusterKeys& keys,
                    const wire::CredentialT& key,
                    Nanos now) {
    const auth::Token token = keys.token_for(Role{key.role}, {}, key.id);
    std::string line = auth::token_line(token);
    for (const Json& metad : metads_json(leader))
        line += (line.find('@') == std::string::npos ? "@" : ",") + metad["address"].text();
    Json answer = key_json(leader, key, now);
    if (key.s3) answer.merge(s3_credentials_json(token));
    return answer.merge({{"token", line}, {"token_generation", token.generation}});
}

// A metad that names its number takes the place of a member.
Result<NodeId> metad_to_enrol(Office& at, const ApiRequest& request) {
    LFS_ASSIGN(const uint64_t named, request.number("node", 0, 1, kMaxNodeId));
    NodeId last = at.newest_metad;
    for (const auto& member : at.leader.consensus.status().members)
        last = std::max(last, member.node);
    return NodeId{named != 0 ? named : last.value + 1};
}

Result<NodeId> node_to_enrol(Leader& leader, const ApiRequest& request) {
    LFS_ASSIGN(const uint64_t named, request.number("node", 0, 1, kMaxNodeId));
    NodeId next = kFirstChunkd;
    next.value = std::max(next.value, leader.chunkds.nodes.highest_id().value + 1);
    for (const auto& [id, key] : leader.state.credentials()) {
        next.value = std::max(next.value, key.node + 1);
        if (named == 0 || key.node != named || key.revoked_ns != 0) continue;
        return Status(Errc::exist,
                      fmt::format("{} has {}. If that is lost: lumeofs token revoke {}",
                                  chunkd_name(NodeId{named}),
                                  name_of(key),
                                  id));
    }
    return named != 0 ? NodeId{named} : next;
}

// Answers when no session of the key is left that could write. The leader of a volume that is cut
// off from group 0 does not know of the revocation: so each one must be heard.
void end_sessions_of(Office& at, const Json& revoked, Nanos patient_until, const ApiDone& done) {
    const uint64_t credential = revoked["id"].number();
    at.jobs.volumes.survey([=, &at] {
        const uint64_t issuer = origin_of(at.leader.state, credential);
        const auto ends = [&](uint64_t id) {
            const wire::CredentialT* key = at.leader.state.credential(id);
            return id == credential ||
                   (key && key->issuer == issuer && at.leader.passes.has_ended(id));
        };
        bool is_used = std::ranges::any_of(at.leader.clients.sessions, [&ends](const auto& one) {
            return ends(one.second.credential) && !one.second.ending;
        });
        std::string unheard;
        for (const VolumeFacts& volume : at.jobs.volumes.facts()) {
            if (!volume.leader()) unheard = volume.volume.name;
            for (const Json& key : volume.share["keys"].items())
                is_used |= ends(key["id"].number());
        }
        if (!is_used && unheard.empty()) return done({200, revoked});
        if (!is_used && at.leader.loop.now() >= patient_until) {
            return done(api_error(409,
                                  "not_everywhere",
                                  "the key is revoked, but no leader of the volume " + unheard +
                                      " is reachable: a partitioned leader still accepts the key. "
                                      "Fix that and try again",
                                  "lumeofs volume query"));
        }
        const Task again = [=, &at] { end_sessions_of(at, revoked, patient_until, done); };
        at.leader.loop.after(kLookAgain, at.leader.guarded(again));
    });
}

}  // namespace

Result<auth::ClusterKeys*> keys_of(const Here& here) {
    if (const auto& keys = here.service.settings().keys) return keys.get();
    return Status(Errc::inval, "this cluster has no authentication: see SECURITY.md to enable it");
}

void list_tokens(Office& at, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(const uint64_t limit, request.limit());
    LFS_OR_ANSWER(const uint64_t after, request.after());
    const Credentials& all = at.leader.state.credentials();
    std::vector<Json> items;
    const uint64_t issuer = ManagedKeys(at.leader, request).issuer();
    for (auto key = all.upper_bound(after); key != all.end(); ++key) {
        if (issuer != 0 && (key->second.issuer != issuer || key->second.revoked_ns != 0)) continue;
        if (items.size() == limit) return done(api_list(items, items.back()["id"].number()));
        items.push_back(key_json(at.leader, key->second, at.leader.loop.wall_now()));
    }
    done(api_list(items));
}

static void create_token_for(Office& at,
                             const ApiRequest& request,
                             const KeyDirectory& in,
                             const ApiDone& done) {
    LFS_OR_ANSWER(auth::ClusterKeys* const keys, keys_of(at.here));
    LFS_OR_ANSWER(const std::string named,
                  request.choice("role", {"client", "admin", "metrics", "chunkd", "metad"}));
    const Role role = named.empty() ? Role::client : *std::ranges::find(kRoles, named, role_name);
    const bool joins = role == Role::chunkd || role == Role::metad;
    wire::CredentialT key = new_key(at.leader, request, joins ? Role::join : role);
    if (joins) key.enrols = static_cast<uint8_t>(role);
    key.name = request.arguments["name"].text();
    if (joins && key.name.empty()) key.name = fmt::format("join-{}", key.id);
    if (request.arguments["mirror"].flag() && key.name.empty())
        key.name = fmt::format("mirror-{}", key.id);
    key.issuer = ManagedKeys(at.leader, request).issuer();
    Status status = check_key_name(request, key.name);
    if (status.is_ok()) status = read_export(request, in, &key);
    if (status.is_ok()) status = read_bounds(request, key.made_ns, &key);
    if (status.is_ok() && request.manager != 0)
        status = limit_to_manager(*at.leader.state.credential(request.manager), &key);
    if (!status.is_ok()) return done(api_error(status));
    if (key.issuer != 0 || key.manages || key.s3 || request.arguments["stored"].flag())
        key.stored_generation = key.generation;
    if (const wire::CredentialT* other = find_key(at.leader, key.name, key.issuer)) {
        const bool reuses = request.arguments["reuse"].flag();
        if (reuses && have_same_rights(*other, key))
            return done({200, new_token_json(at.leader, *keys, *other, key.made_ns)});
        return done(
            api_error(Status(Errc::exist,
                             fmt::format("{} already has that name{}: choose another, or revoke it",
                                         name_of(*other),
                                         reuses ? ", with other rights" : ""))));
    }
    status = check_room_for_key(at.leader, key.issuer);
    if (status.is_ok()) status = check_bucket_key(at.leader, key);
    if (!status.is_ok()) return done(api_error(status));
    // Two pending keys could otherwise get one name.
    if (std::exchange(at.is_creating_key, true)) {
        at.leader.loop.after(
            kMillisecond, at.leader.guarded([=, &at] { create_token_for(at, request, in, done); }));
        return;
    }
    const Json answer = new_token_json(at.leader, *keys, key, key.made_ns);
    at.leader.passes.save({key}, [=, &at](const Status& saved) {
        at.is_creating_key = false;
        if (saved.code() == Errc::conflict) return create_token_for(at, request, in, done);
        done(saved.is_ok() ? ApiAnswer{201, answer} : api_error(saved));
    });
}

void create_token(Office& at, const ApiRequest& request, const ApiDone& done) {
    if (const auto keys = keys_of(at.here); !keys) return done(api_error(keys.status()));
    LFS_OR_ANSWER(const std::string path, exported_path(request));
    Json name = request.arguments["volume"];
    if (name.is_null()) name = Json::unless_empty(volume_of_manager(at.leader, request.manager));
    ApiRequest find{"GET", "/login/directory", {{"path", path}}};
    find.manager = request.manager;
    find.address = request.address;
    const auto create_in = [&](std::optional<uint32_t> group) -> ApiDone {
        return at.leader.guarded([=, &at](const ApiAnswer& found) {
            if (!found.is_ok()) return done(found);
            const InodeId root{found.json["inode"].number()};
            create_token_for(at, request, {group, root, found.json["snapshot"].number()}, done);
        });
    };
    if (!name.is_null() && name.text() != kDefaultVolume) {
        LFS_OR_ANSWER(const Volume volume, at.leader.cluster->map().named(name.text()));
        return ask_volume(at.here, volume, find, create_in(volume.group));
    }
    if (const Status may = confine_to_manager(at.leader, &find); !may.is_ok())
        return done(api_error(may));
    find_directory(at, find, create_in(name.is_null() ? std::nullopt : std::optional(0U)));
}

// The caller asks again with `stored` when the token has replaced its stored copy.
void reissue_token(Office& at, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(auth::ClusterKeys* const keys, keys_of(at.here));
    LFS_OR_ANSWER(const uint64_t stored,
                  request.number("stored", 0, 1, keys->current().generation));
    const wire::CredentialT* found =
        find_key(at.leader, request.subject, ManagedKeys(at.leader, request).issuer());
    if (!found || at.leader.passes.has_ended(found->id)) return done(no_such_key(request));
    if (const Role role{found->role}; role == Role::chunkd || role == Role::join) {
        return done(api_error(400,
                              "bad_request",
                              "a server's key or join token cannot be reissued",
                              "lumeofs token create --role chunkd"));
    }
    wire::CredentialT key = *found;
    const bool changes = note_stored(static_cast<uint16_t>(stored), &key);
    const ApiAnswer answer{200, new_token_json(at.leader, *keys, key, at.leader.loop.wall_now())};
    if (!changes) return done(answer);
    save_keys(at, {key}, reissue_token, request, done, [=] { done(answer); });
}

void extend_token(Office& at, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(auth::ClusterKeys* const keys, keys_of(at.here));
    LFS_OR_ANSWER(wire::CredentialT key, key_to_continue(at.leader, request.subject));
    if (request.arguments["expires"].is_null())
        return done(api_error(400, "bad_request", "--expires is required, such as 90d or never"));
    const Nanos now = at.leader.loop.wall_now(), before = key.expires_ns;
    if (const Status read = read_expiry(request, now, &key); !read.is_ok())
        return done(api_error(read));
    const std::string replace = fmt::format("lumeofs token replace {} --expires TIME", key.id);
    if (key.expires_ns != 0 && (before == 0 || key.expires_ns < before)) {
        const std::string until = before == 0 ? "for ever" : "until " + date_text(before);
        return done(api_error(409, "conflict", name_of(key) + " is already valid " + until));
    }
    if (key.generation < keys->oldest().generation)
        return done(
            api_error(409, "conflict", name_of(key) + " belongs to a retired generation", replace));
    const Json answer = key_json(at.leader, key, now);
    save_keys(at, {key}, extend_token, request, done, [=] { done({200, answer}); });
}

// The old key stays valid under another name, until its mounts have changed over.
void replace_token(Office& at, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(auth::ClusterKeys* const keys, keys_of(at.here));
    LFS_OR_ANSWER(wire::CredentialT old, key_to_continue(at.leader, request.subject));
    const Role role{old.role};
    if (role == Role::join || role == Role::chunkd)
        return done(api_error(400,
                              "bad_request",
                              "a server's key or join token cannot be replaced",
                              "lumeofs key rotate"));
    // The order may be a repetition, after a change of leader.
    for (const auto& [id, next] : at.leader.state.credentials()) {
        if (next.replaces == old.id && check_in_force(next, at.leader.loop.wall_now()).is_ok())
            return done({201, new_token_json(at.leader, *keys, next, at.leader.loop.wall_now())});
    }
    wire::CredentialT key = new_key(at.leader, request, role);
    key.name = old.name;
    key.replaces = old.id;
    copy_rights(old, &key);
    if (old.stored_generation != 0) key.stored_generation = key.generation;
    if (old.expires_ns != 0) key.expires_ns = key.made_ns + (old.expires_ns - old.made_ns);
    if (const Status read = read_expiry(request, key.made_ns, &key); !read.is_ok())
        return done(api_error(read));
    old.name += ".old";
    if (find_key(at.leader, old.name, old.issuer)) old.name += fmt::format("-{}", old.id);
    const Json answer = new_token_json(at.leader, *keys, key, key.made_ns);
    std::vector<wire::CredentialT> rows = {key, old};
    if (old.manages) {
        const wire::CredentialT* last = with_successors(at.leader.state, old.id).back();
        if (last->id != old.id) rows.push_back(*last);
        rows.back().successor = key.id;
    }
    save_keys(at, std::move(rows), replace_token, request, done, [=] { done({201, answer}); });
}

void revoke_token(Office& at, const ApiRequest& request, const ApiDone& done) {
    const wire::CredentialT* found =
        find_key_even_expired(at.leader, request.subject, ManagedKeys(at.leader, request).issuer());
    if (!found) return done(no_such_key(request));
    wire::CredentialT key = *found;
    const Nanos now = at.leader.loop.wall_now();
    if (key.revoked_ns == 0) key.revoked_ns = now, key.revoked_by = request.caller;
    save_keys(at, {key}, revoke_token, request, done, [=, &at] {
        at.leader.chunkds.call_all();
        end_sessions_of(at,
                        key_json(at.leader, key, now),
                        at.leader.loop.now() + 2 * kElectionTimeoutMax,
                        done);
    });
}

void enrol(Office& at, const ApiRequest& request, const ApiDone& done) {
    const wire::CredentialT* found = at.leader.state.credential(request.from.login.credential);
    if (!found || request.from.role != Role::join)
        return done(api_error(Status(Errc::perm, "this request requires a join token")));
    if (const Status over = check_in_force(*found, at.leader.loop.wall_now()); !over.is_ok())
        return done(api_error(over));
    const auth::ClusterKeys& keys = *at.leader.settings.keys;
    const Role role{found->enrols};
    Json answer = {{"role", role_name(role)}, {"metads", metads_json(at.leader)}};
    const std::optional<Report>& report = at.health.last_report();
    if (at.here.config["require_encryption"].flag() ||
        (report && requires_encryption(report->facts)))
        answer.set("require_encryption", true);
    if (!request.is_order()) return done({200, answer});
    const auto again = [=, &at] { enrol(at, request, done); };
    if (at.is_enrolling) {
        at.leader.loop.after(kRaftTick, at.leader.guarded(again));
        return;
    }
    std::vector<wire::CredentialT> rows = {*found};
    --rows[0].uses_left;
    auth::Tokens tokens = keys.tokens();
    const bool is_metad = role == Role::metad;
    LFS_OR_ANSWER(const NodeId node,
                  is_metad ? metad_to_enrol(at, request) : node_to_enrol(at.leader, request));
    if (is_metad) {
        Json config = at.here.config;
        // Rules that are not replicated would end when the new metad leads.
        const ExportRules& rules = at.here.service.update_exports();
        if (rules != record::ExportTable::load(at.leader.records()).rules)
            config.set("exports", export_rules_json(rules));
        answer.set("config", config);
        record_former_metad(at.leader, node);
    } else {
        wire::CredentialT& key = rows.emplace_back(new_key(at.leader, request, role));
        key.node = node.value;
        key.name = chunkd_name(node);
        tokens = {keys.token_for(role, node, key.id)};
    }
    std::vector<Json> lines;
    for (const auth::Token& token : tokens) lines.emplace_back(auth::token_line(token));
    answer.merge({{"node", node.value}, {"keys", lines}});
    at.is_enrolling = true;
    at.leader.passes.save(std::move(rows), [=, &at](const Status& status) {
        at.is_enrolling = false;
        if (status.code() == Errc::conflict) return again();
        if (!status.is_ok()) return done(api_error(status));
        if (is_metad) at.newest_metad = std::max(at.newest_metad, node);
        const std::string who = is_metad ? metad_name(node) : chunkd_name(node);
        begin_audit(at.leader, request, who + " gets its key")("ok");
        done({200, answer});
    });
}

}  // namespace lumeofs::metad
