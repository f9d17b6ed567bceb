// SPDX-License-Identifier: Apache-2.0
// Office: what administration keeps for one leadership, and dies with it: the count of the chunks,
// what the daemons have said of themselves, and since when each problem is there.
//
// It makes the report that all answers about trouble come from: census → gather → diagnose.
// Questions at the same time get the same one. It also looks by itself, so that log, events and
// metrics tell of a problem that nobody has asked about.
// single-thread: the metad loop.
#pragma once

#include "metad/admin/health/chunk_census.h"
#include "metad/admin/health/diagnose.h"
#include "metad/admin/health/upgrade.h"
#include "metad/admin/here.h"
#include "metad/jobs/address_watch.h"
#include "metad/jobs/incomplete_files.h"
#include "metad/jobs/restore/review.h"
#include "metad/jobs/snapshots/snapshot_schedules.h"
#include "metad/jobs/volumes/volume_desk.h"
#include "metad/jobs/writer_watch.h"

namespace lumeofs::metad {

struct Report {
    Facts facts;
    std::vector<Problem> problems;
};

struct Daemon {
    std::string name, address;
    bool is_metad = false;
};

class Office {
public:
    Office(Here& here_in, const LeaderParts& parts_in);

    Here& here;
    const LeaderParts parts;
    Leader& leader;
    Review review{here, parts};
    Rollbacks rollbacks{here, parts};
    SnapshotSchedules schedules{parts, rollbacks};
    VolumeDesk volumes{here, leader};  // in group 0
    Progress optimizing{"optimize"};
    FormatClock format_clock;
    bool is_rotating = false;   // the cluster key
    bool is_enrolling = false;  // one daemon at a time, so that each gets a number of its own
    NodeId newest_metad;        // that was enrolled; it may be no member yet

    // `then` may come from inside. Like all callbacks of a leader, it is dropped with it.
    void report(std::function<void(const Report&)> then);
    // When each metad was heard after `since`, or counts as down: one may have died just now.
    void hear_metads(Nanos since, const std::function<void()>& then);
    const std::optional<Report>& last_report() const { return last_; }
    std::vector<Daemon> daemons() const;  // that are online
    // Proposes a directive, or its end. `then` is called if it holds, else `done` with the error.
    void direct(const DirectiveRow& row,
                bool withdraw,
                const ApiDone& done,
                std::function<void()> then);
    void tick();  // every beat

private:
    using Name = std::pair<std::string_view, std::string>;  // code, about
    struct Known {
        Nanos since = 0;
        bool told = false;
    };
    bool may_hear_more() const;
    void survey();
    void measure();
    void watch_format();  // upgrade.cc
    void counted(const ChunkCount& count);
    Facts gather_with_volumes(ChunkCount count);
    void find_stuck_moves(Facts& facts);
    void follow(std::vector<Problem>& problems);

    ChunkCensus census_;
    DamagedFiles damaged_{leader};
    WriterWatch writers_{parts};
    IncompleteFiles incomplete_{parts};
    AddressWatch addresses_{here.asker, leader};
    std::vector<std::function<void(const Report&)>> waiting_;
    std::optional<Report> last_;
    std::map<std::string, Seen> seen_;
    std::map<std::string, Nanos> asked_at_;
    std::map<Name, Known> known_;
    std::map<NodeId, std::pair<uint64_t, Nanos>> moved_;  // how far, and when; node 0: rebalance
    Nanos repair_due_since_;
};

}  // namespace lumeofs::metad
