// SPDX-License-Identifier: Apache-2.0
// AccessWatch: stores the export rules that the health survey finds in the metads' files, pins
// them to their directories, and gathers the AccessFacts. Only for group 0.
// single-thread: the metad loop.
#pragma once

#include <set>

#include "metad/admin/health/facts.h"
#include "metad/jobs/base/job.h"
#include "metad/leader/export_rules.h"

namespace lumeofs::metad {

// As in a configuration file.
std::vector<Json> export_rules_json(const ExportRules& rules);
// The `exports` of a metad's GET /status.
Json export_file_json(const MetadService& service, const ConsensusStatus& group);
// Of the members that have reported theirs; the leader's comes first.
std::vector<ExportFile> export_files(const Leader& leader, const std::map<std::string, Seen>& seen);
// Asks those members again. A poll can be seconds old, and must not be stored. `done` is dropped
// with the leader.
void ask_export_files(Leader& leader,
                      Asker& asker,
                      const std::map<std::string, Seen>& seen,
                      const std::function<void(const std::vector<ExportFile>&)>& done);

// Call before a member is removed or replaced.
void record_former_metad(Leader& leader, NodeId metad);
std::vector<record::FormerMetad> former_metads_with_key(const Leader& leader);

class AccessWatch {
public:
    explicit AccessWatch(const JobContext& context)
        : leader_(context.parts.leader),
          asker_(context.asker),
          report_event_(context.report_event) {}

    // `last_report` outlives this object.
    void tick(const std::map<std::string, Seen>& seen, const Facts* last_report);
    AccessFacts gather(const Facts& facts);

private:
    void save(const std::vector<ExportFile>& files, const Facts* last_report);
    std::vector<ExpiringKey> expiring_keys(const Facts& facts);

    Leader& leader_;
    Asker& asker_;
    const EventSink report_event_;
    bool is_saving_ = false;
    Errc last_save_ = Errc::ok;
    std::set<uint64_t> mounted_;  // keys
    ExportRules checked_;         // for shadowed rules
    std::string shadowed_;
};

}  // namespace lumeofs::metad
