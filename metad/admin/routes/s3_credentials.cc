// SPDX-License-Identifier: Apache-2.0
#include "metad/admin/routes/s3_credentials.h"

#include <tuple>

#include "common/base/words.h"
#include "metad/admin/routes.h"

namespace lumeofs::metad {
namespace {

constexpr size_t kS3SecretBytes = 20;
constexpr std::string_view kAccessKeyPrefix = "LFS";
constexpr std::string_view kPublicPrefix = "public.";  // and a bucket, instead of a key's ID

std::string access_key_id(uint64_t key, uint16_t generation) {
    return fmt::format("{}{}G{}", kAccessKeyPrefix, key, generation);
}

Result<auth::ClusterKeys*> keys_for_gateway(Office& at, const ApiRequest& request) {
    const wire::CredentialT* key = at.leader.state.credential(request.from.login.credential);
    if (key && key->gateway && !at.leader.passes.has_ended(key->id)) return keys_of(at.here);
    return Status(Errc::perm, "this needs a gateway key: lumeofs token create --gateway");
}

// The secret that signs requests in that generation, and the token under which they are served.
Json s3_key_json(const auth::ClusterKeys& keys, const wire::CredentialT& key, uint16_t generation) {
    return s3_credentials_json(keys.token_for(Role::client, {}, key.id, generation))
        .merge({{"name", key.name},
                {"bucket", Json::unless_empty(key.bucket)},
                {"key", auth::token_line(keys.token_for(Role::client, {}, key.id))}});
}

// The newest, or null.
const wire::CredentialT* public_key_of(Leader& leader, std::string_view bucket) {
    const wire::CredentialT* found = nullptr;
    for (const auto& [id, key] : leader.state.credentials()) {
        if (key.is_public && key.bucket == bucket && !leader.passes.has_ended(id)) found = &key;
    }
    return found;
}

ApiAnswer unknown_s3_key() {
    return api_error(404, "unknown_key", "the access key does not exist or is no longer valid");
}

// A key follows its directory through renames, but an unsigned request names a place: it must not
// get a bucket that has been moved away from there.
void answer_if_in_place(Office& at,
                        const wire::ExportT& place,
                        const Json& key,
                        const ApiDone& done) {
    const ApiRequest find{"GET", "/login/directory", {{"path", place.path}}};
    const ApiDone compare = [=, root = place.root, view = place.snapshot](const ApiAnswer& found) {
        if (found.status >= 500) return done(found);
        const bool is_same = found.is_ok() && found.json["inode"].number() == root &&
                             found.json["snapshot"].number() == view;
        done(is_same ? ApiAnswer{200, key} : unknown_s3_key());
    };
    if (place.group.value_or(0) == 0) return find_directory(at, find, compare);
    const Volume* volume = at.leader.cluster->map().find(*place.group);
    if (!volume) return done(unknown_s3_key());
    ask_volume(at.here, *volume, find, compare);
}

}  // namespace

Status check_bucket_key(Leader& leader, const wire::CredentialT& key) {
    const wire::CredentialT* other = key.is_public ? public_key_of(leader, key.bucket) : nullptr;
    const auto place = [](const wire::ExportT& one) {
        return std::tuple(one.group.value_or(0), one.root, one.snapshot);
    };
    if (!other || place(*other->exported) == place(*key.exported)) return {};
    return Status(Errc::exist,
                  fmt::format("the key {} publishes another bucket of that name: revoke it, or "
                              "rename this bucket",
                              other->name));
}

Json s3_credentials_json(const auth::Token& key) {
    const auth::Secret secret = key.secret.derive("s3");
    const View bytes = secret.bytes().first(kS3SecretBytes);
    return {{"access_key_id", access_key_id(key.id, key.generation)},
            {"secret_access_key", fmt::format("{:02x}", fmt::join(bytes, ""))}};
}

void find_s3_key(Office& at, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(const auth::ClusterKeys* const keys, keys_for_gateway(at, request));
    const std::string& asked = request.subject;
    if (asked.starts_with(kPublicPrefix)) {
        if (const auto* key = public_key_of(at.leader, asked.substr(kPublicPrefix.size()))) {
            const Json answer = s3_key_json(*keys, *key, keys->current().generation);
            return answer_if_in_place(at, *key->exported, answer, done);
        }
    }
    const std::string numbers = asked.substr(std::min(asked.size(), kAccessKeyPrefix.size()));
    const uint64_t id = parse_number(numbers.substr(0, numbers.find('G'))).value_or(0);
    const wire::CredentialT* key = at.leader.state.credential(id);
    const bool is_valid = key && key->s3 && !at.leader.passes.has_ended(id);
    for (const auth::Token& held : keys->tokens()) {
        if (is_valid && asked == access_key_id(id, held.generation))
            return done({200, s3_key_json(*keys, *key, held.generation)});
    }
    done(unknown_s3_key());
}

// Those that may write, so that a gateway can remove their abandoned uploads.
void list_s3_keys(Office& at, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(const auth::ClusterKeys* const keys, keys_for_gateway(at, request));
    LFS_OR_ANSWER(const uint64_t limit, request.limit());
    LFS_OR_ANSWER(const uint64_t after, request.after());
    const Credentials& all = at.leader.state.credentials();
    std::vector<Json> items;
    for (auto next = all.upper_bound(after); next != all.end(); ++next) {
        const wire::CredentialT& key = next->second;
        if (!key.s3 || key.exported->read_only || at.leader.passes.has_ended(key.id)) continue;
        items.push_back(s3_key_json(*keys, key, keys->current().generation));
        if (items.size() == limit) return done(api_list(items, key.id));
    }
    done(api_list(items));
}

}  // namespace lumeofs::metad
