// SPDX-License-Identifier: Apache-2.0
// The author of a change, as the routes show it.
// single-thread: the metad loop.
#pragma once

#include "metad/admin/routes/managers.h"

namespace lumeofs::metad {

// The fields `uid`, `host` and `key`. A manager learns only of the hosts and keys that it manages.
inline Json author_json(Leader& leader, const ManagedKeys& managed, const ChangeAuthor& author) {
    const bool is_shown = managed.contains(author.credential);
    const wire::CredentialT* key =
        is_shown ? leader.cluster->state.credential(author.credential) : nullptr;
    return {{"uid", author.uid ? Json(*author.uid) : Json()},
            {"host", is_shown ? Json::unless_empty(author.host) : Json()},
            {"key", key ? Json(key->name) : Json()}};
}

}  // namespace lumeofs::metad
