// SPDX-License-Identifier: Apache-2.0
#include "s3/keys/access_keys.h"

#include <algorithm>
#include <cctype>
#include <utility>

#include "common/auth/key_file.h"
#include "common/base/log.h"
#include "s3/store/names.h"

namespace lumeofs::s3 {
namespace {

constexpr size_t kAccessKeyIdMax = 32;
constexpr const char* kPublicKeyPrefix = "public.";  // and a bucket, instead of a key's ID
constexpr uint64_t kRoundsPerFullCheck = 12;

Status unknown_access_key() {
    return Status(Errc::acces, "the access key does not exist or is no longer valid");
}

uint16_t generation_of(const AccessKey& key) {
    return key.token ? key.token->generation : uint16_t{0};
}

Result<AccessKey> access_key_in(const Json& item) {
    LFS_ASSIGN(const auth::Token token, auth::parse_token(item["key"].text()));
    return AccessKey{token.id,
                     item["name"].text(),
                     item["secret_access_key"].text(),
                     token,
                     item["bucket"].text()};
}

}  // namespace

Result<std::unique_ptr<AccessKeys>> AccessKeys::open(Options options) {
    const bool has_file = !options.key_file.empty();
    if (has_file != options.fixed_id.empty() || has_file != options.fixed_secret.empty()) {
        return Status(Errc::config,
                      "give either a gateway key file or, for a cluster without authentication, "
                      "an access key ID and its secret");
    }
    std::optional<auth::Token> own;
    if (has_file) {
        LFS_ASSIGN(const auth::Tokens tokens,
                   auth::read_key_file(options.key_file, {Role::client}));
        own = tokens.front();
    }
    return std::make_unique<AccessKeys>(std::move(options), own);
}

AccessKeys::AccessKeys(Options options, const std::optional<auth::Token>& own)
    : options_(std::move(options)),
      own_(own),
      admin_(std::make_shared<AdminClient>(options_.client.metads, own)) {}

std::shared_ptr<AdminClient> AccessKeys::admin() {
    const std::lock_guard lock(mutex_);
    return admin_;
}

std::optional<AccessKey> AccessKeys::cached(const std::string& access_key_id) {
    const std::lock_guard lock(mutex_);
    const auto found = keys_.find(access_key_id);
    if (found == keys_.end()) return std::nullopt;
    found->second.was_used = true;
    return found->second.key;
}

Result<AccessKey> AccessKeys::fetch(const std::string& access_key_id) {
    const ApiAnswer answer = admin()->ask_leader({"GET", "/login/s3/" + access_key_id});
    if (answer.error_code() == "unknown_key") return unknown_access_key();
    if (!answer.is_ok()) return Status(Errc::unavailable, answer.error_text());
    return access_key_in(answer.json);
}

Result<AccessKey> AccessKeys::find(std::string_view access_key_id) {
    if (options_.key_file.empty()) {
        if (access_key_id != options_.fixed_id) return unknown_access_key();
        return AccessKey{0, options_.fixed_id, options_.fixed_secret};
    }
    const auto is_plain = [](unsigned char c) { return std::isalnum(c) != 0; };
    if (access_key_id.empty() || access_key_id.size() > kAccessKeyIdMax ||
        !std::ranges::all_of(access_key_id, is_plain))
        return unknown_access_key();
    return cached_or_fetched(std::string(access_key_id));
}

Result<AccessKey> AccessKeys::find_public(const std::string& bucket) {
    if (options_.key_file.empty() || !store::is_bucket_name(bucket)) return unknown_access_key();
    return cached_or_fetched(kPublicKeyPrefix + bucket);
}

Result<AccessKey> AccessKeys::cached_or_fetched(const std::string& id) {
    std::optional<AccessKey> key = cached(id);
    const auto look_up = [&]() -> Status {
        key = cached(id);
        if (key) return {};
        LFS_ASSIGN(key, fetch(id));
        const std::lock_guard lock(mutex_);
        keys_[id] = {*key};
        return {};
    };
    if (!key) LFS_TRY(lookups_.take(look_up));
    return *key;
}

Result<std::vector<AccessKey>> AccessKeys::all() {
    std::vector<AccessKey> keys;
    if (options_.key_file.empty()) {
        keys.push_back(*find(options_.fixed_id));
        return keys;
    }
    for (ApiRequest request{"GET", "/login/s3"};;) {
        const ApiAnswer page = admin()->ask_leader(request);
        if (!page.is_ok()) return Status(Errc::unavailable, page.error_text());
        for (const Json& item : page.json["items"].items()) {
            LFS_ASSIGN(AccessKey key, access_key_in(item));
            keys.push_back(std::move(key));
        }
        if (page.json["next"].is_null()) return keys;
        request.arguments.set("after", page.json["next"]);
    }
}

Result<store::Connection> AccessKeys::start(const AccessKey& key, KeyConnection& connection) const {
    const auto attempt = [&]() -> Status {
        if (connection.fs) return {};
        auto fs = std::make_shared<store::Session>(key.token, key.bucket);
        if (key.token) fs->act_as(0, 0);  // the export maps root to the key's user
        fs->renew_key_in_memory();
        connection.is_starting = true;
        const Status started = fs->start(options_.client);
        connection.is_starting = false;
        LFS_TRY(started);
        connection.fs = std::move(fs);
        return {};
    };
    LFS_TRY(connection.turns.take(attempt));
    return connection.fs;
}

Result<store::Connection> AccessKeys::connect(const AccessKey& key) {
    ConnectionTable::Dropped dropped;
    std::unique_lock lock(mutex_);
    const auto connection = connections_.use(key.id, generation_of(key), &dropped);
    lock.unlock();
    dropped.clear();  // first, so that the leader has room for the new session
    return start(key, *connection);
}

// It is in the table while it starts, so that idle connections make room for it.
Result<store::Connection> AccessKeys::connect_briefly(const AccessKey& key) {
    ConnectionTable::Dropped dropped;  // they close after the lock is released
    std::unique_lock lock(mutex_);
    const auto connection = connections_.borrow(key.id, generation_of(key), &dropped);
    lock.unlock();
    Result<store::Connection> started = start(key, *connection);
    lock.lock();
    connections_.give_back(key.id, &dropped);
    lock.unlock();
    return started;
}

// The next request to /login/renew tells the cluster that the file is written.
Status AccessKeys::renew_own_key(const auth::Token& renewed) {
    if (renewed == own_) return {};
    LFS_TRY(auth::rewrite_key_file(options_.key_file, {renewed}));
    own_ = renewed;
    auto fresh = std::make_shared<AdminClient>(options_.client.metads, own_);
    const std::lock_guard lock(mutex_);
    admin_.swap(fresh);
    return {};
}

// A secret of the current generation cannot have been retired, so it is checked less often.
void AccessKeys::check_cached_keys(uint16_t generation) {
    const bool checks_all = ++rounds_ % kRoundsPerFullCheck == 0;
    const std::string current = "G" + std::to_string(generation);
    const auto is_due = [&](const std::string& id) {
        return checks_all || id.starts_with(kPublicKeyPrefix) || !id.ends_with(current);
    };
    std::vector<std::string> used;
    {
        const std::lock_guard lock(mutex_);
        std::erase_if(keys_,
                      [&](const auto& one) { return is_due(one.first) && !one.second.was_used; });
        for (auto& [id, entry] : keys_) {
            if (!is_due(id)) continue;
            entry.was_used = false;
            used.push_back(id);
        }
    }
    for (const std::string& id : used) {
        const Result<AccessKey> key = fetch(id);
        if (key.code() == Errc::unavailable) return;
        const std::lock_guard lock(mutex_);
        if (key) {
            keys_[id].key = *key;
        } else {
            keys_.erase(id);
        }
    }
}

void AccessKeys::close_idle_connections(bool has_leader) {
    ConnectionTable::Dropped idle;  // they close after the lock is released
    const std::lock_guard lock(mutex_);
    idle = connections_.end_round(has_leader);
}

void AccessKeys::maintain() {
    if (!own_) return;
    const ApiAnswer answer = admin()->ask_leader({"POST", "/login/renew"}, 0);
    Status status(Errc::unavailable, answer.error_text());
    if (answer.is_ok()) {
        const Result<auth::Token> renewed = auth::parse_token(answer.json["key"].text());
        status = renewed ? renew_own_key(*renewed) : renewed.status();
        check_cached_keys(renewed ? renewed->generation : uint16_t{0});
    } else if (answer.status != 503) {  // the gateway's own key is refused
        const std::lock_guard lock(mutex_);
        keys_.clear();
    }
    if (std::exchange(trouble_, std::string(status.text())) != status.text() && !status.is_ok())
        LFS_LOG(warn, "cannot renew the gateway's key: {}", status.text());
    close_idle_connections(answer.is_ok());
}

}  // namespace lumeofs::s3
