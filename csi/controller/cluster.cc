// SPDX-License-Identifier: Apache-2.0
#include "csi/controller/cluster.h"

#include "common/base/log.h"
#include "common/base/text.h"
#include "csi/controller/catalog.h"

namespace lumeofs::csi {

Result<Json> Operation::ask(const ApiRequest& request) const {
    const ApiAnswer answer = connection->admin.ask_leader(request);
    if (answer.is_ok()) return answer.json;
    const Errc code = answer.status == 404   ? Errc::noent
                      : answer.status == 403 ? Errc::acces
                      : answer.status == 412 ? Errc::conflict
                                             : Errc::unavailable;
    return Status(code, answer.error_text());
}

Result<OperationLocks::Held> Operation::lock(const std::string& kind, const std::string& id) const {
    const Nanos left = call.time_left();
    if (left == 0) return Status(Errc::timeout, "the call's deadline has passed");
    return locks.try_lock(kind + " " + id, std::min(left / 2, 2 * kSecond));
}

Result<std::string> Cluster::stored_key_line() const {
    if (!settings_.own_key_store) return std::string();
    LFS_ASSIGN(const std::string text, settings_.own_key_store->read(settings_.own_key_name));
    const std::vector<std::string> lines = content_lines(text);
    if (lines.empty()) return Status(Errc::unavailable, "the controller's key is empty");
    return lines.front();
}

Result<std::shared_ptr<ClusterConnection>> Cluster::connect() const {
    LFS_ASSIGN(const std::string line, stored_key_line());
    std::optional<auth::Token> key;
    if (!line.empty()) {
        LFS_ASSIGN(key, auth::parse_token(auth::without_metads(line)));
    }
    client::ClientOptions options;
    options.metads = settings_.source.metads;
    options.volume = settings_.source.volume;
    options.subdir = settings_.source.path;
    options.mount_path = "lumeofs-csi";
    if (options.metads.empty()) {
        const size_t at = line.find('@');
        if (at == std::string::npos)
            return Status(Errc::config, "the key names no servers: give --metad");
        LFS_ASSIGN(options.metads, parse_metads(line.substr(at + 1)));
    }
    auto connection = std::make_shared<ClusterConnection>(options.metads, key);
    connection->key_line = line;
    if (key && (key->role != Role::client ||
                connection->admin.ask_leader({"GET", "/tokens", {{"limit", 1}}}).status == 403)) {
        return Status(Errc::config,
                      "it needs a valid key from `lumeofs token create --export DIR --manage`");
    }
    connection->fs.act_as(0, 0);
    connection->fs.renew_key_in_memory();
    LFS_TRY(connection->fs.connect(options));
    LFS_TRY(create_catalog(connection->fs));
    return connection;
}

Result<Operation> Cluster::begin(const Call& call) {
    if (!settings_.is_active()) return Status(Errc::unavailable, "this controller is a standby");
    const std::unique_lock lock(mutex_, std::chrono::nanoseconds(call.time_left()));
    if (!lock) return Status(Errc::unavailable, "the controller is still connecting");
    if (!connection_) {
        const auto made = connect();
        if (!made)
            return Status(Errc::unavailable,
                          "the controller cannot connect: " + made.status().to_string());
        connection_ = *made;
    }
    return Operation{connection_, settings_, locks_, call};
}

void Cluster::disconnect_unless(const std::string& key_line) {
    std::shared_ptr<ClusterConnection> old;  // closed after the lock is released
    const std::lock_guard lock(mutex_);
    if (connection_ && connection_->key_line != key_line) old.swap(connection_);
}

// A request with the new key tells the cluster that it is stored, so only a stored key is used.
Status Cluster::refresh_own_key(const Call& call) {
    if (!settings_.own_key_store) return {};
    for (int request = 0; request < 2; ++request) {
        LFS_ASSIGN(std::string line, stored_key_line());
        disconnect_unless(line);
        LFS_ASSIGN(const Operation op, begin(call));
        LFS_ASSIGN(const Json renewed, op.ask({"POST", "/login/renew"}));
        if (renewed["key"].text() == auth::without_metads(line)) break;
        LFS_TRY(auth::parse_token(renewed["key"].text()));
        line.replace(0, line.find('@'), renewed["key"].text());
        LFS_TRY(settings_.own_key_store->write(settings_.own_key_name, line));
        LFS_LOG(info, "renewed the controller's key");
    }
    return {};
}

}  // namespace lumeofs::csi
