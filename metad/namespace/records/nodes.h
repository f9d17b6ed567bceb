// SPDX-License-Identifier: Apache-2.0
// The records of administrators' orders about single nodes.
//
//   record         kind          node    until    amount
//   Maintenance    maintenance   chunkd  its end
//   Decommission   decommission  chunkd           chunks_at_start
//   RemovedChunkd  removed       chunkd
//   RetiredMetad   retired       metad
// Pure.
#pragma once

#include <optional>
#include <vector>

#include "metad/namespace/records/records.h"

namespace lumeofs::metad::record {

struct Maintenance {
    NodeId node = {};
    Nanos until = 0;  // wall clock
    Nanos since = 0;

    // Nothing if it has ended.
    static std::optional<Maintenance> load(const Records& records, NodeId node, Nanos wall_now);
    static std::vector<Maintenance> load_all(const Records& records);  // also those that have ended
    RecordChange save() const;
    RecordChange erase() const { return save().as_erasure(); }
};

struct Decommission {
    NodeId node = {};
    uint64_t chunks_at_start = 0;
    Nanos since = 0;

    static std::optional<Decommission> load(const Records& records, NodeId node);
    static std::vector<Decommission> load_all(const Records& records);
    RecordChange save() const;
    RecordChange erase() const { return save().as_erasure(); }
};

// Saving it also marks the node's row as removed, and ends its maintenance and decommissioning.
struct RemovedChunkd {
    NodeId node = {};

    static bool exists(const Records& records, NodeId node);
    RecordChange save() const;
    RecordChange erase() const { return save().as_erasure(); }
};

// A metad that was removed from the group on purpose, although configuration files may name it.
struct RetiredMetad {
    NodeId node = {};

    static bool exists(const Records& records, NodeId node);
    RecordChange save() const;
    RecordChange erase() const { return save().as_erasure(); }
};

// Changes no record, but raises the version of the nodes, so that addresses are fetched again.
inline RecordChange raise_nodes_version() { return RetiredMetad().erase(); }

}  // namespace lumeofs::metad::record
