// SPDX-License-Identifier: Apache-2.0
// HealthMonitor: the health of one group during one leadership. It keeps the chunk census, the last
// status of each daemon, and the age of each problem.
//
// All answers about problems come from its report: census → gather → diagnose. Concurrent requests
// share one report. It also makes one every beat, so that the log, events and metrics show problems
// that nobody has asked about.
// single-thread: the metad loop.
#pragma once

#include "metad/admin/health/access_watch.h"
#include "metad/admin/health/chunk_census.h"
#include "metad/admin/health/deleted_data.h"
#include "metad/admin/health/diagnose.h"
#include "metad/admin/health/export_watch.h"
#include "metad/admin/health/file_finder.h"
#include "metad/admin/health/gateway_roster.h"
#include "metad/admin/health/roll_call.h"
#include "metad/admin/health/upgrade.h"
#include "metad/admin/history/series.h"
#include "metad/jobs/leader_jobs.h"

namespace lumeofs::metad {

struct Report {
    Facts facts;
    std::vector<Problem> problems;
};

class HealthMonitor {
public:
    using ProblemAges = std::map<std::string, Nanos>;  // when each began, by code and subject

    // `series` and `problems_since` outlive the leadership.
    HealthMonitor(JobContext context,
                  LeaderJobs& jobs,
                  Series& series,
                  ProblemAges& problems_since);

    // Both are called every beat, before and after LeaderJobs::tick().
    void tick_survey();
    void tick_report();

    // `then` may come from inside. Like all callbacks of a leader, it is dropped with it.
    void report(std::function<void(const Report&)> then);
    // The same after a RollCall, for answers that say which servers are online.
    void report_after_roll_call(const std::function<void(const Report&)>& then);
    // When each metad was heard after `since`, or counts as down: one may have died just now.
    void hear_metads(Nanos since, const std::function<void()>& then);
    const std::optional<Report>& last_report() const { return last_; }
    std::vector<Daemon> daemons() const;  // that are online
    FormatWatch& format() { return format_; }
    GatewayRoster& gateways() { return gateways_; }

private:
    using Name = std::pair<std::string_view, std::string>;  // code, about
    struct Known {
        Nanos since = 0;
        bool told = false;
    };
    bool is_of_cluster() const { return leader_.settings.group == 0; }
    bool may_hear_more() const;
    void survey();
    void ask_silent_metads();
    void measure();
    void counted(const ChunkCount& count);
    Facts gather_with_volumes(ChunkCount count);
    void find_stuck_moves(Facts& facts);
    void follow(std::vector<Problem>& problems);

    const JobContext context_;
    Leader& leader_;
    LeaderJobs& jobs_;
    Series& series_;
    ProblemAges& problems_since_;
    FormatWatch format_{context_};
    AccessWatch access_{context_};
    ExportWatch exports_{context_.parts};
    GatewayRoster gateways_{leader_};
    RollCall roll_call_{context_};
    ChunkCensus census_;
    DamagedFiles damaged_{leader_};
    DeletedDataWatch deleted_data_{leader_};
    std::vector<std::function<void(const Report&)>> waiting_;
    std::optional<Report> last_;
    std::map<std::string, Seen> seen_;
    std::map<std::string, Nanos> asked_at_;
    std::map<NodeId, std::string> waiting_metads_;
    std::map<Name, Known> known_;
    std::map<NodeId, std::pair<uint64_t, Nanos>> moved_;  // how far, and when; node 0: rebalance
    Nanos repair_due_since_;
};

}  // namespace lumeofs::metad
