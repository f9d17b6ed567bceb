// SPDX-License-Identifier: Apache-2.0
#include "cli/dev_keys.h"

#include <unistd.h>

#include "cli/ops/joining.h"
#include "common/admin/admin_client.h"
#include "common/auth/key_file.h"

namespace lumeofs::cli {
namespace {

bool is_there(const std::string& file) { return access(file.c_str(), F_OK) == 0; }

Result<auth::Token> token_in(const ApiAnswer& answer, const Json& line) {
    if (!answer.is_ok()) return Status(Errc::io, "cannot create a key: " + answer.error_text());
    return auth::parse_token(auth::without_metads(line.text()));
}

}  // namespace

Status make_metad_keys(const std::string& dir,
                       const DevShape& shape,
                       const std::string& cluster_id) {
    if (!shape.secure || (cluster_id.empty() && is_there(dev_key_file(dir, "admin"))))
        return ok_status();
    const auth::Token key = cluster_key_with_id(cluster_id);
    for (const DevDaemon& daemon : daemons_of(dir, shape)) {
        if (daemon.role == "metad")
            LFS_TRY(auth::write_key_file(dev_key_file(dir, daemon.name), {key}));
    }
    return auth::write_key_file(
        dev_key_file(dir, "admin"),
        {auth::ClusterKeys({key}).token_for(Role::admin, {}, auth::kFirstAdmin)});
}

Status make_other_keys(const std::string& dir, const DevShape& shape, Nanos patience) {
    if (!shape.secure) return ok_status();
    AdminClient admin(metads_of(shape), admin_key(dir, shape));
    const auto create = [&](const Json& arguments) {
        const ApiAnswer made = admin.ask_leader({"POST", "/tokens", arguments}, patience);
        return token_in(made, made.json["token"]);
    };
    for (const DevDaemon& daemon : daemons_of(dir, shape)) {
        const std::string file = dev_key_file(dir, daemon.name);
        if (daemon.role != "chunkd" || is_there(file)) continue;
        LFS_ASSIGN(const auth::Token join, create({{"role", "chunkd"}}));
        const ApiAnswer joined = AdminClient(metads_of(shape), join)
                                     .ask_leader({"POST", "/login/join", {{"node", daemon.node}}});
        LFS_ASSIGN(const auth::Token key,
                   token_in(joined, joined.is_ok() ? joined.json["keys"].items().at(0) : Json()));
        LFS_TRY(auth::write_key_file(file, {key}));
    }
    if (is_there(dev_key_file(dir, "mount"))) return ok_status();
    LFS_ASSIGN(const auth::Token key, create({{"name", "mount"}, {"root", true}}));
    return auth::write_key_file(dev_key_file(dir, "mount"), {key});
}

std::optional<auth::Token> admin_key(const std::string& dir, const DevShape& shape) {
    if (!shape.secure) return std::nullopt;
    const auto tokens = auth::read_key_file(dev_key_file(dir, "admin"), {Role::admin});
    return tokens ? std::optional(tokens->front()) : std::nullopt;
}

}  // namespace lumeofs::cli
