// SPDX-License-Identifier: Apache-2.0
// GET /activity: the busiest users, processes or files of a volume. Mounts count only while
// somebody keeps asking, and send their figures with the renewals of their sessions.
#include "common/admin/activity_rates.h"
#include "common/base/words.h"
#include "common/wire/id_map.h"
#include "metad/admin/routes.h"
#include "metad/jobs/base/paths.h"

namespace lumeofs::metad {
namespace {

constexpr Nanos kActivityWantedFor = 10 * kSecond;
constexpr Nanos kActivityFreshFor = 3 * kBeat;

struct ActivitySum {
    ActivityRates rates;
    uint64_t clients = 0;
    double busiest_weight = -1;
    const LiveSession* busiest = nullptr;
    const wire::ActivityRowT* row = nullptr;  // of that session
};

uint32_t uid_in_cluster(const LiveSession& session, uint32_t uid) {
    const bool is_mapped = session.exported && session.exported->ids && uid != wire::kUnknownUid;
    return is_mapped ? wire::in_cluster(*session.exported->ids, uid, false) : uid;
}

// Users and files add up over all mounts; a process belongs to one.
using ActivitySums = std::map<std::pair<uint64_t, uint64_t>, ActivitySum>;
void add_activity(const LiveSession& session,
                  const wire::ActivityT& report,
                  std::string_view by,
                  ActivitySums* sums) {
    std::set<const ActivitySum*> counted;  // squashed users share a row
    for (const auto& row : activity_rows(report, by)) {
        const uint64_t subject = by == "file" ? row->ino : uid_in_cluster(session, row->uid);
        ActivitySum& sum = (*sums)[{subject, by == "process" ? sums->size() : 0}];
        sum.rates.add(*row, report.interval_ns);
        if (counted.insert(&sum).second) ++sum.clients;
        const double weight = ActivityRates().add(*row, report.interval_ns).weight();
        if (weight <= sum.busiest_weight) continue;
        sum.busiest_weight = weight;
        sum.busiest = &session;
        sum.row = row.get();
    }
}

}  // namespace

void list_activity(Office& at, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(const uint64_t limit, request.limit());
    LFS_OR_ANSWER(const std::string by, activity_kind(request));
    const Nanos now = at.leader.loop.now();
    ActivitySums sums;
    uint64_t reporting = 0, pending = 0;
    for (auto& [id, session] : at.leader.clients.sessions) {
        if (!session.peer || session.ending) continue;
        session.traffic.activity_wanted_until = now + kActivityWantedFor;
        const std::optional<wire::ActivityT>& report = session.traffic.activity;
        if (report && report->interval_ns > 0 && now - session.last_renewed < kActivityFreshFor) {
            ++reporting;
            add_activity(session, *report, by, &sums);
        } else if (const auto row = at.leader.state.session(id);
                   row && row->mount.starts_with('/')) {
            ++pending;  // gateways, tools and the library have no mount point, and never report
        }
    }
    std::vector<const ActivitySum*> ranked;
    ranked.reserve(sums.size());
    for (const auto& [key, sum] : sums) ranked.push_back(&sum);
    std::ranges::stable_sort(
        ranked, std::greater(), [](const ActivitySum* sum) { return sum->rates.weight(); });
    ranked.resize(std::min<size_t>(ranked.size(), limit));
    Paths paths(at.leader.state);
    std::vector<Json> items;
    for (const ActivitySum* sum : ranked) {
        wire::ActivityRowT row = *sum->row;
        row.uid = uid_in_cluster(*sum->busiest, row.uid);
        Json item = sum->rates.json(row, by);
        if (by == "file") item.set("path", Json::unless_empty(paths.of(InodeId{row.ino})));
        const SessionRow client = at.leader.state.session(sum->busiest->id).value_or(SessionRow());
        items.push_back(item.merge({{"clients", sum->clients},
                                    {"host", client.host},
                                    {"address", host_of(sum->busiest->peer->address())},
                                    {"mount", client.mount}}));
    }
    done(
        {200,
         api_list(items).json.merge({{"by", by}, {"reporting", reporting}, {"pending", pending}})});
}

}  // namespace lumeofs::metad
