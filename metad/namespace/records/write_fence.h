// SPDX-License-Identifier: Apache-2.0
// The records that keep clients from changing a volume.
//
//   record            kind            node
//   WriteFence        write_fence     0
//   ClusterStop       cluster_stop    0     (its amount is its number)
//   StopConfirmation  stop_confirmed  session
//   MirrorApplying    mirror          0     (node 1 has the mirror's state: mirror_state.h)
// Pure.
#pragma once

#include <optional>
#include <vector>

#include "metad/namespace/records/records.h"

namespace lumeofs::metad::record {

// The volume is read-only (metad/namespace/ops/write_fence.cc).
struct WriteFence {
    Nanos since = 0;

    static std::optional<WriteFence> load(const Records& records);
    static bool exists(const Records& records) { return load(records).has_value(); }
    // It revokes no lease. While sessions exist, use the mutation SetWriteFence.
    static RecordChange save();
};

// `lumeofs cluster stop` is in force (metad/jobs/stop_drain.h). Volumes copy it from group 0.
struct ClusterStop {
    Nanos since = 0;
    uint64_t number = 0;  // Feature::confirmed_stops: higher than that of any earlier stop

    uint64_t id() const { return number != 0 ? number : static_cast<uint64_t>(since) | 1; }
    static std::optional<ClusterStop> load(const Records& records);
    static RecordChange save(uint64_t number = 0);
    static RecordChange erase() { return save().as_erasure(); }
};

// The session holds nothing, and gets no write lease (metad/sessions/stop_confirmations.h).
struct StopConfirmation {
    SessionId session = {};

    static bool exists(const Records& records, SessionId session);
    static std::vector<StopConfirmation> load_all(const Records& records);
    RecordChange save() const;
    RecordChange erase() const { return save().as_erasure(); }
};

// The mirror is applying a cut. Only the state machine writes this record.
struct MirrorApplying {
    static bool exists(const Records& records);
};

}  // namespace lumeofs::metad::record
