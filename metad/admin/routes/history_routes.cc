// SPDX-License-Identifier: Apache-2.0
// The charts and events of the past. Every metad answers from its own copy.
#include "common/base/quantities.h"
#include "common/base/words.h"
#include "metad/admin/routes.h"

namespace lumeofs::metad {

void list_events(Here& here, const ApiRequest& request, const ApiDone& done) {
    EventLog::Query query;
    LFS_OR_ANSWER(query.limit, request.limit());
    LFS_OR_ANSWER(query.kind, request.choice("kind", {"problems", "commands", "leaders"}));
    LFS_OR_ANSWER(const uint64_t after, request.after());
    if (after != 0) query.before = static_cast<Nanos>(after);
    query.horizon = here.loop.wall_now() + kHour;
    if (request.arguments["own"].flag()) query.node = metad_name(here.self());
    const Task answer = [&here, query, done] { done(here.history.events().list(query)); };
    query.node.empty() && after == 0 ? here.history.pull(answer) : answer();
}

void stats_series(Here& here, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(const uint64_t after, request.after());
    const Json node = request.arguments["node"], given_span = request.arguments["span"];
    if (!node.is_null() && !parse_node_name(node.text()))
        return done(api_error(400, "bad_request", "node must be a name such as datanode-1"));
    const Result<Nanos> span = given_span.is_null() ? kHour : parse_duration(given_span.text());
    if (!span || *span <= 0 || *span > Series::kLongestSpan)
        return done(
            api_error(400, "bad_request", "span must be a time of up to 366d, such as 24h"));
    const Series& series = here.history.series();
    const Nanos now = here.loop.wall_now();
    std::vector<Json> points = series.points(node.text(), *span, now);
    const auto is_new = [after](const Json& point) { return point["clock_ms"].number() > after; };
    if (!points.empty())
        points.erase(points.begin(), std::find_if(points.begin(), points.end() - 1, is_new));
    done(api_list(points));
}

void send_history(Here& here, const ApiRequest& request, const ApiDone& done) {
    done({200, here.history.page_after(request.arguments["cursor"])});
}

}  // namespace lumeofs::metad
