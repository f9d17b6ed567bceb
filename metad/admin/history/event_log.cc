// SPDX-License-Identifier: Apache-2.0
#include "metad/admin/history/event_log.h"

#include <fmt/format.h>

#include <algorithm>

#include "common/base/text.h"
#include "common/base/words.h"

namespace lumeofs::metad {
namespace {

constexpr size_t kEventTextMax = 600, kEventFieldMax = 200;

Json event_json(const Journal::Line& line) {
    Json event = {{"at", date_text(line.at)}, {"clock_ms", line.at / kMillisecond}};
    std::string_view rest = line.text;
    event.set("node_id", take_until(rest, '\t'));
    event.set("code", take_until(rest, '\t'));
    event.set("subject", Json::unless_empty(take_until(rest, '\t')));
    event.set("text", take_until(rest, '\t'));
    return event.set("request", Json::unless_empty(take_until(rest, '\t')));
}

}  // namespace

// Events of the same instant get distinct times, which keep them apart and in order.
void EventLog::record(const Event& event, Nanos now) {
    Nanos at = now;
    for (const Journal& journal : journals_) {
        const auto later = journal.lines().lower_bound({now + kMillisecond});
        if (later != journal.lines().begin()) at = std::max(at, std::prev(later)->first.at + 1);
    }
    add(event, at, now);
}

void EventLog::add(const Event& event, Nanos at, Nanos now) {
    auto& [problems, commands, leaders] = journals_;
    Journal& journal = event.code == "ORDER"    ? commands
                       : event.code == "LEADER" ? leaders
                                                : problems;
    journal.add({at,
                 fmt::format("{}\t{}\t{}\t{}\t{}",
                             event.node,
                             excerpt(event.code),
                             excerpt(event.subject, kEventFieldMax),
                             excerpt(event.text, kEventTextMax),
                             excerpt(event.request, kEventFieldMax))},
                now);
}

ApiAnswer EventLog::list(const Query& query) const {
    const std::string prefix = query.node.empty() ? "" : query.node + "\t";
    std::vector<const Journal::Line*> found;
    for (const Journal& journal : journals_) {
        if (!query.kind.empty() && query.kind != journal.name()) continue;
        const size_t enough = found.size() + query.limit + 1;
        const auto collect = [&](Nanos before, Nanos after) {
            auto line = std::reverse_iterator(journal.lines().lower_bound({before}));
            for (;
                 line != journal.lines().rend() && line->first.at > after && found.size() < enough;
                 ++line) {
                if (line->first.text.starts_with(prefix)) found.push_back(&line->first);
            }
        };
        const bool is_past_horizon = query.before >= query.horizon && query.before != INT64_MAX;
        if (!is_past_horizon) collect(std::min(query.before, query.horizon), -1);
        collect(is_past_horizon ? query.before : INT64_MAX, query.horizon - 1);
    }
    std::ranges::sort(found, [&query](const auto* a, const auto* b) {
        const bool is_past = a->at < query.horizon;
        return is_past != (b->at < query.horizon) ? is_past : *a > *b;
    });
    size_t count = std::min<size_t>(found.size(), query.limit);
    const bool has_more = count < found.size();
    // Two metads can use the same time, and a page must not end between those events.
    while (has_more && count > 1 && found[count - 1]->at == found[count]->at) --count;
    std::vector<Json> items(count);
    for (size_t i = 0; i < count; ++i) items[i] = event_json(*found[i]);
    return api_list(items, has_more ? static_cast<uint64_t>(found[count - 1]->at) : 0);
}

}  // namespace lumeofs::metad
