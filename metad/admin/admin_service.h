// SPDX-License-Identifier: Apache-2.0
// AdminService: the door of a metad for tools and people (Method::admin). It leads each route of
// routes.h to this metad, or to the Office of its leadership.
// single-thread: the metad loop.
#pragma once

#include "common/admin/shutdown_wait.h"
#include "common/env/own_loop.h"
#include "metad/admin/audit.h"
#include "metad/admin/health/repair_events.h"
#include "metad/admin/here.h"
#include "metad/jobs/block_recount.h"

namespace lumeofs::metad {

class AdminService {
public:
    struct Parts {
        Loop& loop;
        Transport& transport;
        Consensus& consensus;
        StateMachine& state;
        MetadService& service;
        const HttpCompanion* http = nullptr;
        Json config = {};
        std::vector<std::string> peers = {};
        bool is_open = false;
        std::optional<AuditFile> audit = {};
    };
    explicit AdminService(const Parts& parts);

    Router& router() { return router_; }
    ShutdownWait& shutdown() { return shutdown_; }
    Here& here() { return here_; }
    void use(backup::Keeper& backups) { here_.backups = &backups; }
    std::string state_line();  // "leader of term 7, healthy"

private:
    struct Leadership;

    Office* office();
    EventSink event_sink();
    Router::Noted note(const ApiRequest& request, const std::string& what);
    void tick();

    OwnLoop loop_;
    Asker asker_;
    Here here_;
    Router router_;
    ShutdownWait shutdown_{loop_, asker_, router_};
    std::weak_ptr<Leadership> leadership_;
    std::optional<AuditFile> audit_;
    BlockRecount::Backlog recounts_;
    RepairEvents repair_events_;
    Timer ticker_;
    Nanos copied_at_ = 0, pulled_at_ = 0;
};

}  // namespace lumeofs::metad
