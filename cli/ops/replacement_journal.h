// SPDX-License-Identifier: Apache-2.0
// The state of one `lumeofs host replace`, and the steps that follow from it.
//
// The cluster forgets what the old host ran, so the new host keeps that in a file, with the steps
// that are done. The file is one JSON object; that of release 0.4.0 is read too.
//
// The new servers join first, so redundancy never drops. Only if the new host has taken the address
// of the old one, which must then be lost, are the old servers removed first. A stolen host is
// locked out before all else, so that no failure of the setup leaves its keys valid. Pure.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "common/base/result.h"

namespace lumeofs::cli {

// Each can be repeated.
enum class ReplacementStep : uint8_t {
    lock_out,
    install_certificate,
    join_chunkd,
    join_metad,
    host_volumes,
    retire,
    revoke_token,
};

struct ReplacementJournal {
    enum class Metad : uint8_t { none, voter, learner };

    std::string host;        // the old one
    std::string typed_host;  // as the user named it
    Metad metad = Metad::none;
    bool hosts_volumes = false;  // although its metad is a learner
    bool has_chunkd = false;
    std::string zone;
    std::vector<std::string> data_dirs;  // of its chunkd; empty: the default
    bool serves_https = false;
    bool has_same_address = false;
    bool is_stolen = false;
    std::string token_id;  // to revoke at the end, or empty
    std::set<ReplacementStep> done;

    static Result<ReplacementJournal> parse(std::string_view text);
    std::string text() const;
    // In the order in which they are shown and run.
    std::vector<ReplacementStep> pending_steps() const;
};

}  // namespace lumeofs::cli
