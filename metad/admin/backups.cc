// SPDX-License-Identifier: Apache-2.0
// Backups of the metadata: the schedule, a file on this metad's host, or a stream to the asker.
#include "common/base/words.h"
#include "metad/admin/routes.h"
#include "metad/backup/keeper.h"

namespace lumeofs::metad {
namespace {

Result<backup::Keeper*> keeper_of(const Here& here) {
    if (here.backups != nullptr) return here.backups;
    return Status(Errc::nosys, "this metad makes no backups");
}

Json schedule_json(const Here& here) {
    const auto schedule = backup::schedule_in(here.state.directives());
    return schedule ? schedule->json() : Json();
}

// One after the other; the newest one last, so that no older one comes into force.
void withdraw_schedules(Office& at, const std::string& kept, const ApiDone& done) {
    std::optional<DirectiveRow> oldest;
    for (const DirectiveRow& row : at.leader.state.directives()) {
        if (backup::is_schedule(row) && row.word != kept && (!oldest || row.since < oldest->since))
            oldest = row;
    }
    if (!oldest) return done({200, {{"schedule", schedule_json(at.here)}}});
    at.direct(*oldest, true, done, [=, &at] { withdraw_schedules(at, kept, done); });
}

}  // namespace

Json own_backups(const Here& here) { return here.backups ? here.backups->status() : Json(); }
Nanos last_backup(const Here& here) { return here.backups ? here.backups->last_success() : 0; }
Json restored_to(const Leader& leader) { return backup::restored_to(leader.directives()); }

void show_or_write_backup(Here& here, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(backup::Keeper* const keeper, keeper_of(here));
    if (request.is_order()) {
        LFS_OR_ANSWER(const auto place, backup::Schedule::parse(request.arguments));
        if (const Status begun = keeper->write_to(place.to); !begun.is_ok())
            return done(api_error(begun));
    }
    done({request.is_order() ? 202 : 200,
          {{"node_id", metad_name(here.self())},
           {"backup", keeper->status()},
           {"schedule", schedule_json(here)}}});
}

void set_backup_schedule(Office& at, const ApiRequest& request, const ApiDone& done) {
    if (request.method == "DELETE") return withdraw_schedules(at, "", done);
    LFS_OR_ANSWER(const auto schedule, backup::Schedule::parse(request.arguments));
    const std::string word = schedule.json().compact();
    at.direct({backup::kDirective, {}, word}, false, done, [=, &at] {
        withdraw_schedules(at, word, done);
    });
}

void open_backup_stream(Here& here, const ApiRequest&, const ApiDone& done) {
    LFS_OR_ANSWER(backup::Keeper* const keeper, keeper_of(here));
    keeper->open_stream([done](const Result<uint64_t>& id) {
        done(id ? ApiAnswer{200, {{"id", std::to_string(*id)}}} : api_error(id.status()));
    });
}

void read_backup_stream(Here& here, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(backup::Keeper* const keeper, keeper_of(here));
    LFS_OR_ANSWER(const uint64_t piece, request.number("piece", 0, 0, UINT32_MAX));
    LFS_OR_ANSWER(const Bytes bytes,
                  keeper->read_stream(parse_number(request.subject).value_or(0), piece));
    done({200, {}, std::string(as_text(bytes))});
}

}  // namespace lumeofs::metad
