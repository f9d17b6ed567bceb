// SPDX-License-Identifier: Apache-2.0
// HealthChanges: turns a series of statuses into the reports of `lumeofs notify`.
//
// A problem begins when it is seen `delay` after it first appeared, and ends when it has been
// absent for `delay`. So an election is not reported, and a problem that recurs is reported once.
// A change stays in the report until that has been delivered.
// Pure.
#pragma once

#include <map>
#include <optional>
#include <string>

#include "common/admin/api.h"

namespace lumeofs::cli {

// False for a notice, which is routine. A dead gateway is an outage for those who use it.
bool needs_attention(const Json& problem);

class HealthChanges {
public:
    explicit HealthChanges(Nanos delay) : delay_(delay) {}

    void observe(const ApiAnswer& status, Nanos now);
    // Nothing if all changes have been delivered. The first report is due even without a problem.
    std::optional<Json> report() const;
    void mark_delivered();

private:
    struct Tracked {
        Json problem;
        Nanos first_seen = 0;
        std::optional<Nanos> absent_since = {};
        bool has_begun = false;
        bool is_delivered = false;
    };

    std::string health() const;

    const Nanos delay_;
    std::optional<Nanos> started_;
    bool is_settled_ = false;
    std::map<std::string, Tracked> tracked_;  // by code and subject
    std::map<std::string, Json> ended_;
    std::string delivered_health_;
    Nanos observed_at_ = 0;
    Nanos health_unchanged_at_ = 0;  // when it was last seen to be the delivered one
    bool has_other_health_ = false;  // for longer than the delay
};

}  // namespace lumeofs::cli
