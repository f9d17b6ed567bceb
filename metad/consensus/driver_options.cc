// SPDX-License-Identifier: Apache-2.0
#include "metad/consensus/driver_options.h"

#include <fmt/format.h>

namespace lumeofs::consensus {

static Status bad_options(std::string_view why) { return Status(Errc::config, why); }

Status check_options(const DriverOptions& options) {
    if (!options.node) return bad_options("node_id must not be 0");
    if (options.heartbeat_ticks == 0 || options.heartbeat_ticks * 2 > options.election_ticks) {
        return bad_options("heartbeat_interval must be well below election_timeout");
    }
    if (options.segment_bytes % kLogAlignment != 0 || options.segment_bytes < 4 * kLogAlignment) {
        return bad_options(
            "a log segment must be a multiple of 4096 bytes, at least four times that");
    }
    for (size_t i = 1; i < options.peers.size(); ++i) {
        if (options.peers[i - 1].id >= options.peers[i].id) {
            return bad_options("peers must be sorted, each node_id once");
        }
    }
    if (raft::Membership{options.peers}.find(options.node) == nullptr) {
        return bad_options(fmt::format("node_id {} is not among peers", options.node.value));
    }
    return Status();
}

StorageOptions storage_options(const DriverOptions& options, Prng ids) {
    StorageOptions storage;
    storage.data_dir = options.data_dir;
    storage.node = options.node;
    storage.segment_bytes = options.segment_bytes;
    storage.new_node_uuid = {ids.next(), ids.next()};
    storage.new_log_id = ids.next();
    storage.new_life = ids.next();
    storage.shared = options.neighbours ? &options.neighbours->log() : nullptr;
    storage.group = options.group;
    return storage;
}

raft::Options core_options(const DriverOptions& options) {
    raft::Options core;
    core.election_ticks = options.election_ticks;
    core.heartbeat_ticks = options.heartbeat_ticks;
    core.start_pause_ticks = options.start_pause_ticks;
    core.append_entries_max = kMaxEntriesPerAppend;
    core.append_bytes_max = kMaxBytesPerAppend;
    core.in_flight_messages_max = kMaxInFlightAppends;
    return core;
}

}  // namespace lumeofs::consensus
