// SPDX-License-Identifier: Apache-2.0
// Here: this metad as its handlers see it, whether it leads or not.
// single-thread: the metad loop.
#pragma once

#include "common/admin/asker.h"
#include "common/base/log.h"
#include "common/base/words.h"
#include "common/env/http_companion.h"
#include "metad/admin/history/cluster_history.h"
#include "metad/admin/routes/settings.h"
#include "metad/jobs/base/polling.h"
#include "metad/service/metad_service.h"

namespace lumeofs::backup {
class Keeper;
}

namespace lumeofs::metad {

class AdminService;
struct Office;

// The replicas of volumes that this metad has besides that of group 0.
struct OwnVolume {
    AdminService* admin = nullptr;  // null: it cannot be opened
    std::string trouble;
    Nanos leaderless_for = 0;
};
class OwnVolumes {
public:
    virtual ~OwnVolumes() = default;
    virtual Status found(uint32_t group) = 0;
    virtual std::map<uint32_t, OwnVolume> all() = 0;
};

struct Here {
    Loop& loop;  // forgets its tasks with this object
    Consensus& consensus;
    StateMachine& state;
    MetadService& service;
    Asker& asker;
    const Transport& transport;
    const HttpCompanion* http;        // may be null
    Json config;                      // the keys that all metads are to have alike
    std::vector<std::string> peers;   // the addresses in its configuration
    std::function<Office*()> office;  // null: it does not lead
    bool is_open = false;             // others can reach it without a key
    // By code and subject. Followers copy it, so that a new leader knows since when.
    std::map<std::string, Nanos> problems_since = {};
    // By a server's address. Followers copy it too: a new leader cannot ask a host that is off.
    std::map<std::string, std::string> host_names = {};
    Nanos leader_known_at = loop.now();
    ClusterHistory history{loop, asker, consensus, service.settings().self};  // of group 0
    LocalSettings settings = {};                                              // of group 0
    backup::Keeper* backups = nullptr;
    OwnVolumes* volumes = nullptr;     // of group 0
    std::string history_trouble = {};  // why history_file cannot be written
    Json encryption = {};              // of group 0, as tested at the start

    uint32_t group() const { return service.settings().group; }
    NodeId self() const { return service.settings().self; }
    void note(LogLevel level,
              std::string_view code,
              const std::string& subject,
              const std::string& text) {
        if (log_enabled(level)) log_line(level, fmt::format("{}: {}", code, text));
        if (group() == 0) history.record({metad_name(self()), std::string(code), subject, text});
    }
};

}  // namespace lumeofs::metad
