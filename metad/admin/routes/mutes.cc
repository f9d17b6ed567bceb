// SPDX-License-Identifier: Apache-2.0
// Mutes: problems that are excluded from health and alerts for a while.
#include "common/base/quantities.h"
#include "common/base/words.h"
#include "metad/admin/routes.h"
#include "metad/admin/routes/node_names.h"
#include "metad/namespace/records/upkeep.h"

namespace lumeofs::metad {
namespace {

// Without a node, the mutes of all nodes end. With one, a mute for all nodes still covers it.
void end_mutes(Office& at, const record::Mute& asked, uint64_t ended, const ApiDone& done) {
    for (const record::Mute& row : record::Mute::load_all(at.leader.records())) {
        if (row.code != asked.code || (asked.node && row.node != asked.node)) continue;
        const uint64_t count = ended + (row.until > at.leader.loop.wall_now() ? 1 : 0);
        return at.leader.propose(row.erase(),
                                 on_success(done, [=, &at] { end_mutes(at, asked, count, done); }));
    }
    const auto left =
        record::Mute::load(at.leader.records(), {}, asked.code, at.leader.loop.wall_now());
    done({200,
          {{"code", asked.code},
           {"muted_until_at", left ? Json(date_text(left->until)) : Json()},
           {"ended", ended}}});
}

}  // namespace

void mute(Office& at, const ApiRequest& request, const ApiDone& done) {
    if (find_problem_kind(request.subject) == nullptr) {
        return done(api_error(
            404, "not_found", "unknown problem code " + request.subject, "lumeofs explain"));
    }
    record::Mute row{.code = request.subject};
    if (const Json named = request.arguments["node"]; !named.is_null()) {
        LFS_OR_ANSWER(const NamedNode node, find_node(at.leader, named.text()));
        row.node = node.id;
    }
    const Json given = request.arguments["for"];
    const auto time = parse_duration(given.is_null() ? "4h" : given.text());
    if (!time || *time > 7 * kDay) {
        return done(api_error(400,
                              "bad_request",
                              "for must be a time such as 30m or 4h, up to 7d, not " +
                                  given.compact() + cause_of(time.status())));
    }
    row.until = at.leader.loop.wall_now() + *time;
    if (request.method == "DELETE") return end_mutes(at, row, 0, done);
    at.leader.propose(
        row.save(), on_success(done, [=] {
            done({200, {{"code", row.code}, {"muted_until_at", date_text(row.until)}}});
        }));
}

}  // namespace lumeofs::metad
