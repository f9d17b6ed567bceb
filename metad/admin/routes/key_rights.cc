// SPDX-License-Identifier: Apache-2.0
#include "metad/admin/routes/key_rights.h"

#include <fmt/format.h>

#include <algorithm>
#include <cctype>

#include "common/base/network.h"
#include "common/base/quantities.h"
#include "common/base/words.h"
#include "common/wire/codec.h"
#include "common/wire/id_map.h"
#include "metad/leader/export_rules.h"

namespace lumeofs::metad {
namespace {

constexpr Nanos kJoinTime = kDay;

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

// The first of these arguments that is given, or null.
const char* first_given(const Json& given, std::initializer_list<const char*> names) {
    const auto* found =
        std::ranges::find_if(names, [&given](const char* name) { return !given[name].is_null(); });
    return found == names.end() ? nullptr : *found;
}

Status check_key_options(const Json& given, Role role) {
    const char* narrows =
        first_given(given, {"ro", "as", "uids", "no_manage", "s3", "bucket", "public"});
    const char* of_files = narrows ? narrows : first_given(given, {"export", "manage"});
    const char* of_mounts =
        of_files ? of_files : first_given(given, {"root", "max_ops", "volume", "mirror"});
    const char* of_clients =
        of_mounts ? of_mounts : first_given(given, {"gateway", "reuse", "stored"});
    std::string why;
    if (role != Role::client && of_clients) {
        why = fmt::format("{} is for the role client only", of_clients);
    } else if (given["gateway"].flag() && of_mounts) {
        why = fmt::format("a gateway key has no files of its own: omit {}", of_mounts);
    } else if (given["mirror"].flag() && of_files) {
        why = fmt::format("a mirror token needs full access: omit {}", of_files);
    } else if (given["manage"].flag() && narrows) {
        why = fmt::format("a manager key has root access to its export: omit {}", narrows);
    } else if (!given["bucket"].is_null() && !given["s3"].flag()) {
        why = "--bucket is for S3 keys only: add --s3";
    } else if (given["public"].flag() && given["bucket"].is_null()) {
        why = "a public key opens one bucket: add --bucket";
    } else if (const char* user = first_given(given, {"root", "as", "uids"});
               user && given["public"].flag()) {
        why = fmt::format("a public key reads as the user nobody: omit --{}", user);
    }
    return why.empty() ? Status() : Status(Errc::inval, why);
}

Bytes encoded_rights(const wire::CredentialT& key) {
    wire::CredentialT rights;
    copy_rights(key, &rights);
    // Only the path "/" has an effect: it opens all volumes.
    if (rights.exported && rights.exported->path != "/") rights.exported->path.clear();
    return wire::encode<wire::Credential>(rights);
}

}  // namespace

Status wrong_argument(const ApiRequest& request, std::string_view key, std::string_view expected) {
    return Status(
        Errc::inval,
        fmt::format("{} must be {}, not {}", key, expected, request.arguments[key].compact()));
}

Result<std::string> exported_path(const ApiRequest& request) {
    const Json path = request.arguments["export"], bucket = request.arguments["bucket"];
    const std::string top = path.is_null() ? "/" : path.text(), name = bucket.text();
    if (bucket.is_null()) return top;
    const auto is_plain = [](unsigned char c) {
        return std::isalnum(c) != 0 || c == '.' || c == '-' || c == '_';
    };
    if (name.empty() || name.size() > kMaxNameBytes || name.starts_with('.') ||
        !std::ranges::all_of(name, is_plain))
        return wrong_argument(request, "bucket", "the name of a bucket, without its path");
    return top + (top.ends_with('/') ? "" : "/") + name;
}

Status read_export(const ApiRequest& request, const KeyDirectory& in, wire::CredentialT* key) {
    const Json& given = request.arguments;
    LFS_TRY(check_key_options(given, Role{key->role}));
    key->gateway = given["gateway"].flag();
    if (Role{key->role} != Role::client || key->gateway) return {};
    key->mirror = given["mirror"].flag();
    key->manages = given["manage"].flag();
    key->s3 = given["s3"].flag();
    key->bucket = given["bucket"].text();
    key->is_public = given["public"].flag();
    if (key->manages && in.snapshot != 0)
        return Status(Errc::inval, "a snapshot is read-only, and cannot have a manager key");
    key->exported = std::make_unique<wire::ExportT>();
    wire::ExportT& exported = *key->exported;
    LFS_ASSIGN(exported.path, exported_path(request));
    exported.group = key->mirror ? in.group.value_or(0) : in.group;
    exported.root = in.root.value;
    exported.snapshot = in.snapshot;
    exported.read_only = given["ro"].flag() || key->is_public || in.snapshot != 0;
    exported.no_manage = given["no_manage"].flag() || key->s3;
    if (!key->mirror && !key->manages) {
        LFS_ASSIGN(exported.ids, id_map_of(request));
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
        const std::string one = networks.substr(at, networks.find(',', at) - at);
        if (!Network::parse(key->networks.emplace_back(standard_network(one))))
            return wrong_argument(request, "net", Network::kExpected);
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

Status limit_to_manager(const wire::CredentialT& manager, wire::CredentialT* key) {
    if (!key->exported || key->manages || key->mirror)
        return Status(Errc::perm, "a manager key issues only client keys for file access");
    if (key->is_public) return Status(Errc::perm, "only an administrator can publish a bucket");
    wire::ExportT& exported = *key->exported;
    exported.no_manage = true;
    const std::string path = manager.exported->path + exported.path;
    exported.path = normal_export_path(path).value_or(path);
    if (exported.path == "/") exported.group = exported.group.value_or(0);  // not all volumes
    if (key->max_ops == 0) key->max_ops = manager.max_ops;
    if (manager.max_ops != 0 && key->max_ops > manager.max_ops)
        return Status(Errc::perm, fmt::format("max_ops exceeds the manager's {}", manager.max_ops));
    if (key->networks.empty()) key->networks = manager.networks;
    for (const std::string& wanted : key->networks) {
        const auto covers = [inner = Network::parse(wanted)](const std::string& allowed) {
            const std::optional<Network> outer = Network::parse(allowed);
            return outer && inner && outer->covers(*inner);
        };
        if (!manager.networks.empty() && std::ranges::none_of(manager.networks, covers))
            return Status(Errc::perm, wanted + " is outside the manager's networks");
    }
    return {};
}

void copy_rights(const wire::CredentialT& from, wire::CredentialT* to) {
    to->role = from.role;
    to->networks = from.networks;
    if (from.exported) to->exported = std::make_unique<wire::ExportT>(*from.exported);
    to->max_ops = from.max_ops;
    to->mirror = from.mirror;
    to->manages = from.manages;
    to->issuer = from.issuer;
    to->s3 = from.s3;
    to->bucket = from.bucket;
    to->is_public = from.is_public;
    to->gateway = from.gateway;
}

bool have_same_rights(const wire::CredentialT& one, const wire::CredentialT& other) {
    return encoded_rights(one) == encoded_rights(other) &&
           (one.stored_generation == 0) == (other.stored_generation == 0);
}

}  // namespace lumeofs::metad
