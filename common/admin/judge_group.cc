// SPDX-License-Identifier: Apache-2.0
#include "common/admin/judge_group.h"

#include <fmt/format.h>

#include "common/admin/problem_table.h"
#include "common/base/text.h"
#include "common/base/words.h"

namespace lumeofs {

std::string start_command(std::string_view role, const std::string& address) {
    return fmt::format("ssh {} systemctl start lumeofs-{}", host_of(address), role);
}

Json judge_group(const std::vector<ApiAnswer>& metads) {
    constexpr ProblemCode kKind = "NO_LEADER";
    std::vector<Json> next;
    uint64_t age = 0;
    const auto has_metadata = [](const ApiAnswer& one) {
        return one.json["last_index"].number() != 0;
    };
    for (const ApiAnswer& metad : metads) {
        const Json& own = metad.json;
        const bool has_log = has_metadata(metad);
        if (has_log) age = std::max(age, own["leaderless_seconds"].number());
        if (!own["waits_for"].is_null()) {
            next.push_back({{"text", metad.error_text()}, {"command", Json()}});
        } else if (!metad.is_ok()) {
            next.push_back(
                {{"text",
                  "start the metadata server at " + own["address"].text() + " if it is stopped"},
                 {"command", start_command("metad", own["address"].text())}});
        } else if (!own["trouble"].is_null()) {
            // A metad that has the data knows what comes first.
            next.insert(has_log ? next.begin() : next.end(),
                        Json{{"text", own["node_id"].text() + ": " + own["trouble"].text()},
                             {"command", Json()}});
        }
    }
    if (next.empty())
        next.push_back(
            {{"text", "check that they can reach each other"}, {"command", "lumeofs doctor"}});
    if (2 * std::ranges::count_if(metads, has_metadata) <= std::ssize(metads)) {
        next.push_back(
            {{"text", "if most or all metadata servers are permanently lost, see docs/BACKUP.md"},
             {"command", Json()}});
    }
    for (Json& step : next) step.set("text", escape_controls(step["text"].text()));
    const Json problem = {{"code", kKind->code},
                          {"severity", "critical"},
                          {"title",
                           fmt::format("there is no metadata leader; {} of {} servers respond",
                                       std::ranges::count_if(metads, &ApiAnswer::is_ok),
                                       metads.size())},
                          {"age_seconds", age},
                          {"impact", kKind->impact},
                          {"next", next}};
    return {{"health", "damaged"},
            {"can_read", false},
            {"can_write", false},
            {"stable", false},
            {"problems", std::vector<Json>(1, problem)}};
}

}  // namespace lumeofs
