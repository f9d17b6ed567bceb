// SPDX-License-Identifier: Apache-2.0
// Requests by manager keys (docs/design/ADMINISTRATION.md, "Scoped keys").
//
// A manager uses the administrators' routes. Each route that is_manager_route() lists must start
// its paths at ApiRequest::root, and show or change only the keys that ManagedKeys contains.
// single-thread: the metad loop.
#pragma once

#include "metad/admin/office.h"

namespace lumeofs::metad {

bool is_manager_route(std::string_view route);                    // as in kRoutes
std::string volume_of_manager(Leader& leader, uint64_t manager);  // "": its key names none
// Sets the request's root, in the group that answers it.
Status confine_to_manager(Leader& leader, ApiRequest* request);

// The keys whose mounts and jobs a request may see: all, or a manager's own and issued ones.
class ManagedKeys {
public:
    ManagedKeys(Leader& leader, const ApiRequest& request);

    uint64_t issuer() const { return issuer_; }  // 0: an administrator asks
    bool contains(uint64_t credential) const;

private:
    ClusterReads& keys_;
    const uint64_t issuer_;
};

}  // namespace lumeofs::metad
