// SPDX-License-Identifier: Apache-2.0
// From facts to judgements: what is wrong now, what it means for users, and which command helps;
// whether a node may be stopped or emptied. PURE.
#pragma once

#include "common/admin/problem_table.h"
#include "metad/admin/health/facts.h"
#include "metad/jobs/base/polling.h"

namespace lumeofs::metad {

struct Problem {
    struct Step {
        std::string text, command;
    };
    ProblemCode kind;
    std::string about;  // a node or a session; "" = the cluster. With the kind it names the problem
    std::string title;
    std::vector<Step> next = {};  // none: the help of its kind
    std::string impact = {};      // "": that of its kind
    uint64_t count = 1;
    std::vector<std::string> files = {};
    std::optional<Progress> task = {};
    Nanos age = 0;         // at least
    Nanos told_after = 0;  // it is no problem before it is so old
    Nanos muted_until = 0;
    bool is_routine = false;  // it comes and goes all day, so it is an event only if it lasts
};

// The gravest first.
std::vector<Problem> diagnose(const Facts& facts);
void diagnose_access(const Facts& facts, std::vector<Problem>& found);
void diagnose_export_directories(const Facts& facts, std::vector<Problem>& found);
void diagnose_mirror(const Facts& facts, std::vector<Problem>& found);
void diagnose_restore(const Facts& facts, std::vector<Problem>& found);
void diagnose_settings(const Facts& facts, std::vector<Problem>& found);
void diagnose_writers(const WriterFacts& facts, std::vector<Problem>& found);
void diagnose_snapshots(const Facts& facts, std::vector<Problem>& found);
// "damaged", "degraded" or "healthy", by the gravest problem that is not muted.
std::string_view health_of(const std::vector<Problem>& problems);

// How many more may fail: metads while the cluster serves, chunkds without a loss.
size_t spare_metads(const Facts& facts);
size_t spare_chunkds(const Facts& facts);

// The bytes of files that fit into these bytes of chunkds: each holds one copy at most.
uint64_t after_copies(const Facts& facts, std::vector<uint64_t> bytes);

// Why not; "" if it may be done.
std::string why_not_stop(const Facts& facts, const ChunkdFacts& node);
std::string why_not_stop(const Facts& facts, const ConsensusStatus::Member& metad);
std::string why_not_decommission(const Facts& facts, const ChunkdFacts& node);

std::string chunks_text(const Facts& facts, uint64_t chunks);  // "at least 3 chunks"
// A node without a zone is a zone of its own.
size_t count_zones(const Facts& facts, NodeId without);
// Requires: all chunkds that stay are on one host.
bool has_metad_elsewhere(const Facts& facts);

}  // namespace lumeofs::metad
