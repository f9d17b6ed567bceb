// SPDX-License-Identifier: Apache-2.0
// ExportChecks: gives each session its export, and keeps that current (X2 in export_rules.h).
//
// An export also depends on the namespace: a rule's directory may be replaced, and a key's
// directory may leave that of a rule. The sessions are therefore checked in turn, and one whose
// export has changed must attach again. single-thread: the metad loop.
#pragma once

#include <map>
#include <memory>
#include <string>

#include "metad/sessions/state/clients.h"

namespace lumeofs::metad {

class ExportChecks {
public:
    struct Waiting {
        std::string address;
        Nanos asked_at = 0;
        std::string conflict;  // why no rule admits it; "": its rule has no directory
    };

    explicit ExportChecks(Clients& clients) : clients_(clients) {}

    // As export_for().
    Result<std::unique_ptr<wire::ExportT>> for_new_session(const RpcPeer& peer) const;
    // Errc::unavailable if a rename or removal may be the cause: a refusal would discard unsynced
    // changes.
    Result<std::unique_ptr<wire::ExportT>> for_attach(SessionId id, const RpcPeer& peer);
    void tick();  // often

    // The sessions that keep trying to attach, and get that error.
    const std::map<SessionId, Waiting>& waiting() const { return waiting_; }

private:
    Result<std::unique_ptr<wire::ExportT>> for_running_session(const RpcPeer& peer) const;

    Clients& clients_;
    LeaderCore& leader_ = clients_.leader;
    std::map<SessionId, Waiting> waiting_;
    SessionId checked_;  // the last one in this pass
    Nanos next_check_ = 0;
};

}  // namespace lumeofs::metad
