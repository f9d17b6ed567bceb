// SPDX-License-Identifier: Apache-2.0
#include "metad/admin/routes/managers.h"

#include <algorithm>

#include "metad/leader/exports.h"
#include "metad/leader/porter.h"

namespace lumeofs::metad {
namespace {

constexpr std::string_view kManagerRoutes[] = {
    "GET /dirstat",           "GET /policy",         "PUT /policy",
    "DELETE /policy",         "GET /quotas",         "PUT /quotas",
    "DELETE /quotas",         "GET /trash/time",     "PUT /trash/time",
    "GET /snapshots",         "POST /snapshots",     "DELETE /snapshots",
    "POST /snapshots/rename", "GET /jobs",           "DELETE /jobs/*",
    "GET /sessions",          "DELETE /sessions/*",  "GET /tokens",
    "POST /tokens",           "DELETE /tokens/*",    "POST /tokens/*/reissue",
    "GET /changes",           "GET /changes/cursor",
};

}  // namespace

bool is_manager_route(std::string_view route) {
    const size_t arguments = route.find(' ', route.find(' ') + 1);
    return std::ranges::count(kManagerRoutes, route.substr(0, arguments)) != 0;
}

std::string volume_of_manager(Leader& leader, uint64_t manager) {
    const wire::CredentialT* key = leader.cluster->state.credential(manager);
    if (!key || !key->exported || !key->exported->group) return "";
    return name_of_group(*leader.cluster, *key->exported->group);
}

Status confine_to_manager(Leader& leader, ApiRequest* request) {
    if (request->manager == 0) return {};
    const wire::CredentialT* key = leader.cluster->state.credential(request->manager);
    if (!key || !key->exported)
        return Status(Errc::not_leader, "the volume's leader does not know this key yet");
    LFS_TRY(check_in_force(*key, leader.loop.wall_now()));
    if (request->path.starts_with("/tokens")) return {};  // group 0 has the keys of all volumes
    Hello caller;
    caller.role = Role::client;
    caller.login.credential = key->id;
    LFS_ASSIGN(
        const auto exported,
        export_for(
            leader.state, *leader.cluster, *leader.settings.exports, caller, request->address));
    request->root = InodeId{key->exported->root};
    if (exported &&
        (exported->root != request->root.value || exported->read_only || exported->ids)) {
        return Status(Errc::acces,
                      fmt::format("the export rules deny {} read-write root access to {}",
                                  host_of(request->address),
                                  key->exported->path));
    }
    if (leader.state.inode(request->root)) return {};
    return Status(Errc::conflict, "the directory of " + name_of(*key) + " was removed");
}

ManagedKeys::ManagedKeys(Leader& leader, const ApiRequest& request)
    : keys_(leader.cluster->state), issuer_(origin_of(keys_, request.manager)) {}

bool ManagedKeys::contains(uint64_t credential) const {
    if (issuer_ == 0) return true;
    const wire::CredentialT* key = keys_.credential(credential);
    return key && (key->issuer == issuer_ || origin_of(keys_, credential) == issuer_);
}

}  // namespace lumeofs::metad
