// SPDX-License-Identifier: Apache-2.0
// When the format of the cluster may rise (common/base/release.h).
//
// It rises to the newest that all nodes can work in: each metad, and each chunkd that was not
// removed. A node that does not answer may be old, and one whose program was replaced may be on its
// way back: both hold it up. It rises by itself when nothing has done so for kFormatPatience of one
// leadership, or by order. All nodes are asked again just before. One that goes back in the moment
// between is told by its next start that it is too late.
// Pure, except for FormatWatch, which runs on the metad loop.
#pragma once

#include "common/admin/api.h"
#include "metad/admin/health/facts.h"
#include "metad/jobs/base/job.h"

namespace lumeofs::metad {

inline constexpr Nanos kFormatPatience = 10 * kMinute;

struct NodeRelease {
    std::string name;
    std::optional<ReleaseReply> said = {};  // the survey fills in only `running`
};

using Releases = std::vector<NodeRelease>;

struct FormatOutlook {
    uint64_t newest = 0;         // that the cluster has, or any node can work in
    std::string hindrance = {};  // "": all nodes can
};

FormatOutlook judge_format(uint64_t format, const std::vector<NodeRelease>& nodes);

// For how long nothing has held the format up.
class FormatClock {
public:
    void note(bool may_rise, Nanos now) {
        since_ = may_rise ? std::optional(since_.value_or(now)) : std::nullopt;
    }
    std::optional<Nanos> left(Nanos now) const {
        if (!since_) return std::nullopt;
        return std::max<Nanos>(0, *since_ + kFormatPatience - now);
    }

private:
    std::optional<Nanos> since_;
};

class FormatWatch {
public:
    using ReleasesDone = std::function<void(const std::vector<Daemon>&, const Releases&)>;

    explicit FormatWatch(const JobContext& context)
        : leader_(context.parts.leader),
          asker_(context.asker),
          report_event_(context.report_event) {}

    void tick(const std::map<std::string, Seen>& surveyed);  // every beat
    void raise(const ApiDone& done);
    void ask_releases(const ReleasesDone& then);  // also of the daemons that are offline
    std::optional<Nanos> time_left() const { return clock_.left(leader_.loop.now()); }

private:
    Leader& leader_;
    Asker& asker_;
    const EventSink report_event_;
    FormatClock clock_;
};

}  // namespace lumeofs::metad
