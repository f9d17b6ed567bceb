// SPDX-License-Identifier: Apache-2.0
// The replies of daemons to the admin routes and the health survey, as structs.
//
// A reply fails with Errc::protocol if it lacks a key that every release sends, and an error reply
// with Errc::unavailable. GET /status is the exception: see parse_daemon_status. Pure.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>
#include "common/admin/api.h"
#include "common/base/release.h"

namespace lumeofs::metad {

// POST /chunks/*/verify
struct VerifiedCopy {
    uint64_t bad_blocks = 0, repaired = 0;
    std::optional<std::string> version;  // none: it changed meanwhile, or still has bad blocks
    std::string digest;
};
Result<VerifiedCopy> parse_verified_copy(const ApiAnswer& answer);  // Errc::noent: no such replica

// GET /gc/status and POST /gc/run
struct GarbageReply {
    uint64_t done = 0, left = 0;
    uint64_t copies_waiting = 0, bytes_waiting = 0, quarantined_bytes = 0, delay_hours = 0;
    std::string oldest_at;  // "": the trash is empty
};
Result<GarbageReply> parse_garbage(const ApiAnswer& answer);

// GET /stats of a chunkd
struct DiskFigures {
    Json reads, writes, p50_ms, p99_ms;  // only relayed
    Json scrubbed_at;
};
using DiskFiguresByPath = std::map<std::string, DiskFigures>;
Result<DiskFiguresByPath> parse_disk_figures(const ApiAnswer& answer);

// Part of GET /release and of GET /status.
struct RunningProgram {
    std::string release;
    uint64_t newest_format = 0;
    bool restart_needed = false;
};

// GET /release
struct ReleaseReply {
    RunningProgram running;
    std::optional<Release> installed = {};
    Json trouble = {};  // why the installed release is unknown; only relayed
    Json json = {};     // the whole reply, for relaying
};
Result<ReleaseReply> parse_release_reply(const std::string& daemon, const ApiAnswer& answer);

// GET /status
struct DaemonStatus {
    struct Setting {
        uint64_t value = 0, target = 0;
        std::optional<uint64_t> file = {};
        bool is_set = false;
    };
    using ChunkBlock = std::pair<ChunkId, uint64_t>;

    RunningProgram running;
    std::string start, http_address;
    std::optional<std::string> http_trouble;
    uint64_t clock_ms = 0;
    Nanos certificate_expiry = 0;  // 0: no HTTPS
    bool is_open = false, debug_log = false;
    std::map<std::string, Setting, std::less<>> settings;
    std::vector<std::string> black_holes;  // hosts
    double io_latency_ms = 0;
    std::string stalling;

    // Of a chunkd.
    uint64_t bad_blocks = 0;
    uint64_t repaired_blocks = 0;
    std::vector<ChunkBlock> first_bad_blocks;

    // Of a metad.
    std::optional<std::string> backup_trouble, history_trouble;
    bool backup_is_late = false;
    std::optional<uint64_t> apart_in_generation;
    Json config;  // compared key by key with the leader's

    Json json;            // the whole reply, for relaying; null: there has been none
    Status completeness;  // names the first required key that is missing
};
// Never fails: rejecting an incomplete reply would hide the problems that its other keys report.
DaemonStatus parse_daemon_status(const Json& json);

}  // namespace lumeofs::metad
