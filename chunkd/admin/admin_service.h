// SPDX-License-Identifier: Apache-2.0
// AdminService: the door of a chunkd for tools and people (Method::admin). A chunkd speaks of
// itself only. THE TABLE of its routes is at the end of admin_service.cc.
// single-thread: the chunkd loop.
#pragma once

#include "chunkd/service/metad_link.h"
#include "chunkd/service/upkeep.h"
#include "chunkd/store/remains.h"
#include "common/admin/asker.h"
#include "common/admin/shutdown_wait.h"
#include "common/auth/keyrings.h"
#include "common/env/encryption_gate.h"
#include "common/env/http_companion.h"
#include "common/env/request_stats.h"

namespace lumeofs::chunkd {

class DiskManager;

// This chunkd as its handlers see it.
struct Here {
    OwnLoop loop;
    std::string name;
    const RequestStats& requests;
    const MetadLink& metad;
    const HttpCompanion* http = nullptr;
    bool is_open = false;  // others can reach it without a key
    std::function<replication::Driver*(uint32_t group)> driver_of = {};
    std::function<Json()> settings = [] { return Json(); };
    const auth::Keyring* keys = nullptr;  // null: authentication is disabled
    std::shared_ptr<const EncryptionGate> encryption = {};
    const Transport* transport = nullptr;  // set by AdminService
    // Null until it has registered, and when it stops.
    replication::Driver* driver = nullptr;
    Upkeep* upkeep = nullptr;
    DiskManager* disks = nullptr;
};

// Runs `handler` after store::Remains::prepare(), unless the chunkd stops meanwhile.
void when_prepared(Here& here,
                   std::vector<store::StoredAt> copies,
                   const store::Extent& range,
                   const ApiDone& done,
                   Task handler);

class AdminService {
public:
    AdminService(Loop& loop, Transport& transport, Here here);

    Router& router() { return router_; }
    ShutdownWait& shutdown() { return shutdown_; }
    void begin_serving(replication::Driver& driver, Upkeep& upkeep, DiskManager& disks);
    void end_serving();

private:
    Here here_;
    Asker asker_;
    Router router_;
    ShutdownWait shutdown_{here_.loop, asker_, router_};
};

}  // namespace lumeofs::chunkd
