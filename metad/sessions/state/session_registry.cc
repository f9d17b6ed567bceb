// SPDX-License-Identifier: Apache-2.0
#include "metad/sessions/state/session_registry.h"

#include "metad/sessions/state/lease_table.h"

namespace lumeofs::metad {

LiveSession& SessionRegistry::enroll(SessionId id) {
    LiveSession& session = sessions_[id];
    if (!session.id) session.grants = first_number(term_);
    session.id = id;
    session.last_renewed = loop_.now();
    return session;
}

LiveSession* SessionRegistry::active(SessionId id) {
    LiveSession* session = find(id);
    return session && !session->ending ? session : nullptr;
}

LiveSession* SessionRegistry::find(SessionId id) {
    const auto it = sessions_.find(id);
    return it == sessions_.end() ? nullptr : &it->second;
}

const LiveSession* SessionRegistry::find(SessionId id) const {
    const auto it = sessions_.find(id);
    return it == sessions_.end() ? nullptr : &it->second;
}

}  // namespace lumeofs::metad
