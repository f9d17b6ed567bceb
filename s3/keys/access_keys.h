// SPDX-License-Identifier: Apache-2.0
// AccessKeys: from an access key ID to its signing secret, and to a connection under its key.
//
// The gateway's own key opens no file. The leader tells it the secrets of the keys that were
// created with --s3, and they stay in memory. The cluster enforces a revocation on the connection
// itself; a retired secret is refused after the next maintain(). Blocking; thread-safe.
#pragma once

#include <map>
#include <memory>
#include <mutex>

#include "common/admin/admin_client.h"
#include "s3/keys/connection_table.h"

namespace lumeofs::s3 {

struct AccessKey {
    uint64_t id = 0;
    std::string name, secret;
    std::optional<auth::Token> token = {};  // none in a cluster without authentication
    std::string bucket = {};                // "": all of its export
};

class AccessKeys {
public:
    struct Options {
        client::ClientOptions client;
        std::string key_file;
        // Instead, for a cluster without authentication. Requests run as this process's user.
        std::string fixed_id, fixed_secret;
    };
    // Does not contact the cluster.
    static Result<std::unique_ptr<AccessKeys>> open(Options options);
    AccessKeys(Options options, const std::optional<auth::Token>& own);

    // Errc::acces: there is no such key. Errc::unavailable: the cluster does not tell.
    Result<AccessKey> find(std::string_view access_key_id);
    Result<AccessKey> find_public(const std::string& bucket);  // that serves its unsigned reads
    Result<std::vector<AccessKey>> all();                      // that are valid and may write
    // Call it only for a request with a valid signature. Errc::acces: the cluster refuses the key.
    Result<store::Connection> connect(const AccessKey& key);
    // For background work. A key that is not in use gets a connection that closes with the result.
    Result<store::Connection> connect_briefly(const AccessKey& key);
    // Call it every few seconds, from one thread. It renews the key file, checks the cached keys
    // and closes idle connections.
    void maintain();
    std::shared_ptr<AdminClient> admin();

private:
    struct CachedKey {
        AccessKey key;
        bool was_used = true;  // since the last check
    };

    std::optional<AccessKey> cached(const std::string& access_key_id);
    Result<AccessKey> cached_or_fetched(const std::string& id);
    Result<AccessKey> fetch(const std::string& access_key_id);
    Result<store::Connection> start(const AccessKey& key, KeyConnection& connection) const;
    Status renew_own_key(const auth::Token& renewed);
    void check_cached_keys(uint16_t generation);
    void close_idle_connections(bool has_leader);

    const Options options_;
    std::optional<auth::Token> own_;  // only for maintain(), as are the next two
    uint64_t rounds_ = 0;
    std::string trouble_;  // as it was logged
    Turns lookups_;
    std::mutex mutex_;  // guards the rest; never held while waiting for the cluster
    std::shared_ptr<AdminClient> admin_;
    std::map<std::string, CachedKey> keys_;
    ConnectionTable connections_;
};

}  // namespace lumeofs::s3
