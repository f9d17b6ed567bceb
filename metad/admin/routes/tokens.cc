// SPDX-License-Identifier: Apache-2.0
// Credentials: made, listed, revoked; and the enrolment of daemons.
#include <algorithm>
#include <cstring>

#include "common/base/quantities.h"
#include "common/base/text.h"
#include "common/base/words.h"
#include "common/wire/frame.h"
#include "common/wire/id_map.h"
#include "metad/admin/audit.h"
#include "metad/admin/routes.h"
#include "metad/service/leader/porter.h"
#include "metad/service/sessions/session_service.h"

namespace lumeofs::metad {
namespace {

constexpr size_t kKeyNameMax = 64;
constexpr Nanos kJoinTime = kDay;
constexpr NodeId kFirstChunkd{101};

Status wrong_argument(const ApiRequest& request, std::string_view key, std::string_view expected) {
    return Status(
        Errc::inval,
        fmt::format("{} must be {}, not {}", key, expected, request.arguments[key].compact()));
}

// Numbers between these marks, in this order.
std::optional<std::vector<uint32_t>> ids_in(std::string_view text, std::string_view marks) {
    std::vector<uint32_t> ids;
    for (size_t i = 0; i <= marks.size(); ++i) {
        const size_t end = i < marks.size() ? text.find(marks[i]) : text.size();
        const uint64_t id = parse_number(text.substr(0, end)).value_or(UINT64_MAX);
        if (end == std::string_view::npos || id >= UINT32_MAX) return std::nullopt;
        ids.push_back(static_cast<uint32_t>(id));
        text.remove_prefix(std::min(end + 1, text.size()));
    }
    return ids;
}

Result<std::unique_ptr<wire::IdMap>> id_map_of(const ApiRequest& request) {
    const Json as = request.arguments["as"], uids = request.arguments["uids"];
    const bool root = request.arguments["root"].flag();
    if (root + !as.is_null() + !uids.is_null() > 1)
        return Status(Errc::inval, "give only one of root, as and uids");
    if (root) return std::unique_ptr<wire::IdMap>();
    if (!as.is_null()) {
        const auto ids = ids_in(as.text(), ":");
        if (!ids || (*ids)[0] == 0) return wrong_argument(request, "as", "UID:GID, and not root");
        return std::make_unique<wire::IdMap>(wire::squashing_all((*ids)[0], (*ids)[1]));
    }
    if (uids.is_null()) return std::make_unique<wire::IdMap>(wire::squashing_root());
    const auto ids = ids_in(uids.text(), "-=");
    if (!ids || (*ids)[0] > (*ids)[1] || (*ids)[2] == 0 ||
        (*ids)[1] - (*ids)[0] >= UINT32_MAX - (*ids)[2]) {
        return wrong_argument(request, "uids", "FIRST-LAST=TO, such as 1000-1999=501000");
    }
    return std::make_unique<wire::IdMap>(wire::shifting((*ids)[0], (*ids)[1], (*ids)[2]));
}

std::string ids_text(const wire::IdMap* ids) {
    if (!ids) return "root";
    if (ids->hides()) return fmt::format("{}-{}={}", ids->first(), ids->last(), ids->to());
    if (ids->first() <= ids->last()) return "root squashed";
    return fmt::format("as {}:{}", ids->other_uid(), ids->other_gid());
}

// Where a key's directory is.
struct Opened {
    std::optional<uint32_t> group;
    InodeId root;  // 0: in group 0
};

Status read_export(StateMachine& state,
                   const ApiRequest& request,
                   const Opened& in,
                   wire::CredentialT* key) {
    const Json& given = request.arguments;
    if (Role{key->role} != Role::client) {
        for (const char* name :
             {"export", "ro", "root", "as", "uids", "max_ops", "volume", "mirror"}) {
            if (!given[name].is_null())
                return Status(Errc::inval, fmt::format("{} is for the role client only", name));
        }
        return {};
    }
    key->exported = std::make_unique<wire::ExportT>();
    key->mirror = given["mirror"].flag();
    for (const char* name : {"export", "ro", "as", "uids"}) {
        if (key->mirror && !given[name].is_null())
            return Status(Errc::inval,
                          fmt::format("a mirror token needs full access: omit {}", name));
    }
    key->exported->path = given["export"].is_null() ? "/" : given["export"].text();
    LFS_ASSIGN(const InodeId root,
               in.root ? Result(in.root) : directory_at(state, key->exported->path));
    key->exported->group = key->mirror ? in.group.value_or(0) : in.group;
    key->exported->root = root.value;
    key->exported->read_only = given["ro"].flag();
    if (!key->mirror) {
        LFS_ASSIGN(key->exported->ids, id_map_of(request));
    }
    LFS_ASSIGN(const uint64_t most, request.number("max_ops", 0, 1, 100'000'000));
    key->max_ops = static_cast<uint32_t>(most);
    return {};
}

Status read_expiry(const ApiRequest& request, Nanos now, wire::CredentialT* key) {
    if (request.arguments["expires"].is_null()) return {};
    const std::string expires = request.arguments["expires"].text();
    if (expires == "never") {
        key->expires_ns = 0;
        return {};
    }
    const bool is_date = looks_like_date(expires);
    const Result<Nanos> time = is_date ? parse_date(expires) : parse_duration(expires);
    if (!time) return time.status().with_context("expires");
    const Nanos lifetime = is_date ? *time - now : *time;
    if (lifetime <= 0 || lifetime > 36'500 * kDay)
        return wrong_argument(request, "expires", "in the next 100 years, such as 12h or 90d");
    key->expires_ns = now + lifetime;
    return {};
}

Status read_bounds(const ApiRequest& request, Nanos now, wire::CredentialT* key) {
    const std::string networks = request.arguments["net"].text();
    for (size_t at = 0; !request.arguments["net"].is_null() && at <= networks.size();) {
        const auto& one =
            key->networks.emplace_back(networks.substr(at, networks.find(',', at) - at));
        if (!Network::parse(one)) return wrong_argument(request, "net", Network::kExpected);
        at += one.size() + 1;
    }
    const bool joins = Role{key->role} == Role::join;
    if (!joins && !request.arguments["uses"].is_null())
        return Status(Errc::inval, "uses is for the roles chunkd and metad only");
    LFS_ASSIGN(const uint64_t uses, request.number("uses", joins ? 1 : 0, 1, 10'000));
    key->uses_left = static_cast<uint32_t>(uses);
    if (joins) key->expires_ns = now + kJoinTime;
    return read_expiry(request, now, key);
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

// By its id, or by its name if it is in force.
const wire::CredentialT* find_key(Leader& leader, const std::string& text) {
    for (const auto& [id, key] : leader.state.credentials()) {
        if (parse_number(text) == id || (key.name == text && !leader.passes.has_ended(id)))
            return &key;
    }
    return nullptr;
}

// The same, or else the newest expired key of that name.
const wire::CredentialT* find_key_even_expired(Leader& leader, const std::string& text) {
    const wire::CredentialT* found = find_key(leader, text);
    if (found) return found;
    for (const auto& [id, key] : leader.state.credentials()) {
        if (key.name == text && key.revoked_ns == 0) found = &key;
    }
    return found;
}

Result<wire::CredentialT> key_to_continue(Leader& leader, const std::string& text) {
    const wire::CredentialT* key = find_key_even_expired(leader, text);
    if (!key)
        return Status(Errc::noent,
                      "no key is named " + excerpt(text) + ": see `lumeofs token list`");
    if (const Status ended = check_in_force(*key, 0); !ended.is_ok())
        return Status(Errc::conflict, ended.text());
    if (const wire::CredentialT* other = find_key(leader, key->name); other && other != key)
        return Status(Errc::conflict, name_of(*other) + " has taken the name of that key");
    return *key;
}

Status check_key_name(Leader& leader, const ApiRequest& request, const std::string& name) {
    const auto is_plain = [](unsigned char c) { return std::isalnum(c) || strchr("._-@", c); };
    if (name.empty()) return Status(Errc::inval, "--name is required");
    if (name.size() > kKeyNameMax || parse_number(name) || name.find('\0') != std::string::npos ||
        !std::ranges::all_of(name, is_plain)) {
        return wrong_argument(
            request, "name", "up to 64 letters, digits and ._-@ (not only digits)");
    }
    const wire::CredentialT* other = find_key(leader, name);
    if (!other) return {};
    return Status(Errc::exist,
                  name_of(*other) + " already has that name: choose another, or revoke it");
}

Json key_json(Leader& leader, const wire::CredentialT& key, Nanos now) {
    const Role role{key.role};
    const Status force = check_in_force(key, now);
    const bool is_expired = key.expires_ns != 0 && key.expires_ns <= now;
    const wire::ExportT* exported = key.exported.get();
    std::string opens = exported ? exported->path : "";
    if (exported && exported->group) {
        const Volume* volume = leader.cluster->map().find(*exported->group);
        opens.insert(0, "@" + (volume ? volume->name : std::string(kDefaultVolume)));
    }
    return {
        {"id", std::to_string(key.id)},
        {"name", key.name},
        {"role",
         key.mirror ? Json("mirror")
                    : Json(role_name(role == Role::join ? Role{key.enrols} : role))},
        {"state",
         force.is_ok()         ? (leader.is_removed(NodeId{key.node}) ? "removed" : "valid")
         : key.revoked_ns != 0 ? "revoked"
         : is_expired          ? "expired"
                               : "used"},
        {"export", Json::unless_empty(opens)},
        {"access", exported ? Json(exported->read_only ? "ro" : "rw") : Json()},
        {"ids", exported ? Json(ids_text(exported->ids.get())) : Json()},
        {"networks", Json::unless_empty(fmt::format("{}", fmt::join(key.networks, ",")))},
        {"max_ops", key.max_ops == 0 ? Json() : Json(key.max_ops)},
        {"uses_left", role == Role::join ? Json(key.uses_left) : Json()},
        {"generation", key.generation},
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

Json new_token_json(Leader& leader, const auth::ClusterKeys& keys, const wire::CredentialT& key) {
    std::string line = auth::token_line(keys.token_for(Role{key.role}, {}, key.id));
    for (const Json& metad : metads_json(leader))
        line += (line.find('@') == std::string::npos ? "@" : ",") + metad["address"].text();
    return key_json(leader, key, key.made_ns).set("token", line);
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
    next.value = std::max(next.value, leader.nodes.highest_id().value + 1);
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
void end_sessions_of(Office& at, uint64_t credential, Nanos patient_until, const ApiDone& done) {
    at.jobs.volumes.survey([=, &at] {
        bool is_used = std::ranges::any_of(at.leader.sessions, [credential](const auto& one) {
            return one.second.credential == credential && !one.second.ending;
        });
        std::string unheard;
        for (const VolumeFacts& volume : at.jobs.volumes.facts()) {
            if (!volume.leader()) unheard = volume.volume.name;
            for (const Json& key : volume.share["keys"].items())
                is_used |= key["id"].number() == credential;
        }
        const Nanos now = at.leader.loop.wall_now();
        if (!is_used && unheard.empty())
            return done({200, key_json(at.leader, *at.leader.state.credential(credential), now)});
        if (!is_used && at.leader.loop.now() >= patient_until) {
            return done(api_error(409,
                                  "not_everywhere",
                                  "the key is revoked, but no leader of the volume " + unheard +
                                      " is reachable: a partitioned leader still accepts the key. "
                                      "Fix that and try again",
                                  "lumeofs volume query"));
        }
        const Task again = [=, &at] { end_sessions_of(at, credential, patient_until, done); };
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
    for (auto key = all.upper_bound(after); key != all.end(); ++key) {
        if (items.size() == limit) return done(api_list(items, items.back()["id"].number()));
        items.push_back(key_json(at.leader, key->second, at.leader.loop.wall_now()));
    }
    done(api_list(items));
}

static void create_token_for(Office& at,
                             const ApiRequest& request,
                             const Opened& in,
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
    Status status = check_key_name(at.leader, request, key.name);
    if (status.is_ok()) status = read_export(at.leader.state, request, in, &key);
    if (status.is_ok()) status = read_bounds(request, key.made_ns, &key);
    if (!status.is_ok()) return done(api_error(status));
    const Json answer = new_token_json(at.leader, *keys, key);
    save_keys(at, {key}, create_token, request, done, [=] { done({201, answer}); });
}

void create_token(Office& at, const ApiRequest& request, const ApiDone& done) {
    const Json name = request.arguments["volume"], path = request.arguments["export"];
    if (name.is_null()) return create_token_for(at, request, {}, done);
    if (name.text() == kDefaultVolume) return create_token_for(at, request, {0, {}}, done);
    LFS_OR_ANSWER(const Volume volume, at.leader.cluster->map().named(name.text()));
    const ApiRequest find{"GET", "/login/directory", {{"path", path.is_null() ? Json("/") : path}}};
    ask_volume(at.here, volume, find, at.leader.guarded([=, &at](const ApiAnswer& found) {
        if (!found.is_ok()) return done(found);
        create_token_for(at, request, {volume.group, InodeId{found.json["inode"].number()}}, done);
    }));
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
    if (!at.leader.format().has(Feature::key_replacement))
        return done(
            api_error(409, "conflict", "this needs cluster format 3", "lumeofs upgrade status"));
    LFS_OR_ANSWER(wire::CredentialT old, key_to_continue(at.leader, request.subject));
    const Role role{old.role};
    if (role == Role::join || role == Role::chunkd)
        return done(api_error(400,
                              "bad_request",
                              "a server's key or join token cannot be replaced",
                              "lumeofs key rotate"));
    wire::CredentialT key = new_key(at.leader, request, role);
    key.name = old.name;
    key.replaces = old.id;
    key.networks = old.networks;
    if (old.exported) key.exported = std::make_unique<wire::ExportT>(*old.exported);
    key.max_ops = old.max_ops;
    key.mirror = old.mirror;
    if (old.expires_ns != 0) key.expires_ns = key.made_ns + (old.expires_ns - old.made_ns);
    if (const Status read = read_expiry(request, key.made_ns, &key); !read.is_ok())
        return done(api_error(read));
    old.name += ".old";
    if (find_key(at.leader, old.name)) old.name += fmt::format("-{}", old.id);
    const Json answer = new_token_json(at.leader, *keys, key);
    save_keys(at, {old, key}, replace_token, request, done, [=] { done({201, answer}); });
}

void revoke_token(Office& at, const ApiRequest& request, const ApiDone& done) {
    const wire::CredentialT* found = find_key_even_expired(at.leader, request.subject);
    if (!found) {
        return done(api_error(
            404, "not_found", "no valid key is named " + request.subject, "lumeofs token list"));
    }
    wire::CredentialT key = *found;
    const Nanos now = at.leader.loop.wall_now();
    if (key.revoked_ns == 0) key.revoked_ns = now, key.revoked_by = request.caller;
    save_keys(at, {key}, revoke_token, request, done, [=, &at] {
        at.leader.call_all();
        end_sessions_of(at, key.id, at.leader.loop.now() + 2 * kElectionTimeoutMax, done);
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
