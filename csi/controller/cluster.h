// SPDX-License-Identifier: Apache-2.0
// Cluster: the controller's connection to LumeoFS, made on demand and replaced with its key.
// Operation: one call's use of it. Blocking; thread-safe.
//
// File operations wait through an outage and keep their locks meanwhile. If they gave up, a change
// could still take effect after a later call on the same volume.
#pragma once

#include <mutex>

#include "client/remote/remote_fs.h"
#include "common/admin/admin_client.h"
#include "common/config/addresses.h"
#include "csi/controller/secret_store.h"
#include "csi/rpc/operation_locks.h"
#include "csi/rpc/server.h"

namespace lumeofs::csi {

struct ClusterSettings {
    Source source;  // without metads: those that the key names
    // All three are unset for a cluster without authentication.
    std::shared_ptr<SecretStore> volume_keys, own_key_store;
    std::string own_key_name;
    std::function<bool()> is_active = [] { return true; };  // a standby begins no operation
};

struct ClusterConnection {
    ClusterConnection(const std::vector<std::string>& metads, const std::optional<auth::Token>& key)
        : fs(key), admin(metads, key) {}

    client::RemoteFs fs;
    AdminClient admin;
    std::string key_line;  // as it is stored
};

struct Operation {
    client::RemoteFs& fs() const { return connection->fs; }
    // A 404 is Errc::noent.
    Result<Json> ask(const ApiRequest& request) const;
    // Waits briefly. Fails after the deadline, when a later call may have overtaken this one.
    Result<OperationLocks::Held> lock(const std::string& kind, const std::string& id) const;

    std::shared_ptr<ClusterConnection> connection;
    const ClusterSettings& settings;
    OperationLocks& locks;
    Call call;
};

class Cluster {
public:
    explicit Cluster(ClusterSettings settings) : settings_(std::move(settings)) {}

    Result<Operation> begin(const Call& call);
    // Adopts a replaced key, and renews the stored one after `lumeofs key rotate`.
    Status refresh_own_key(const Call& call);

private:
    Result<std::string> stored_key_line() const;
    Result<std::shared_ptr<ClusterConnection>> connect() const;
    void disconnect_unless(const std::string& key_line);

    const ClusterSettings settings_;
    OperationLocks locks_;
    std::timed_mutex mutex_;
    std::shared_ptr<ClusterConnection> connection_;
};

}  // namespace lumeofs::csi
