// SPDX-License-Identifier: Apache-2.0
// Backups of the metadata: the schedule, a file on this metad's host, or a stream to the asker.
// And what a restore leaves to people: newer data, and copies that nobody knows.
#include "common/base/words.h"
#include "metad/admin/health/file_finder.h"
#include "metad/admin/routes.h"
#include "metad/backup/keeper.h"
#include "metad/namespace/records/backup_schedule.h"

namespace lumeofs::metad {
namespace {

Result<backup::Keeper*> keeper_of(const Here& here) {
    if (here.backups != nullptr) return here.backups;
    return Status(Errc::nosys, "this metadata server does not take backups");
}

Json schedule_json(const Here& here) {
    const auto schedule = backup::schedule_in(here.state.records());
    return schedule ? schedule->json() : Json();
}

// One after the other; the newest one last, so that no older one comes into force.
void withdraw_schedules(Office& at, const std::string& kept, const ApiDone& done) {
    std::optional<record::BackupSchedule> oldest;
    for (const auto& one : record::BackupSchedule::load_all(at.leader.state.records())) {
        if (one.definition != kept && (!oldest || one.since < oldest->since)) oldest = one;
    }
    if (!oldest) return done({200, {{"schedule", schedule_json(at.here)}}});
    at.leader.propose(oldest->erase(),
                      on_success(done, [=, &at] { withdraw_schedules(at, kept, done); }));
}

Json review_json(const Review& review, bool is_wanted) {
    std::vector<Json> away;
    for (const std::string& name : is_wanted ? review.not_asked() : std::vector<std::string>())
        away.emplace_back(name);
    return {{"state", is_wanted && !review.is_done() ? "running" : "done"}, {"not_asked", away}};
}

ApiAnswer still_looking(std::string_view next) {
    return api_error(
        409, "busy", "the chunk servers are still being queried: nothing has changed", next);
}

}  // namespace

Json own_backups(const Here& here) { return here.backups ? here.backups->status() : Json(); }
Nanos last_backup(const Here& here) { return here.backups ? here.backups->last_success() : 0; }
Json restored_to(const Leader& leader) { return backup::restored_to(leader.records()); }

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
    at.leader.propose(record::BackupSchedule{word}.save(),
                      on_success(done, [=, &at] { withdraw_schedules(at, word, done); }));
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

// `after` counts the files, so a new leader may give others.
void list_newer(Office& at, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(const uint64_t limit, request.limit());
    LFS_OR_ANSWER(uint64_t next, request.after());
    const Review& review = at.jobs.review;
    const bool is_open = review.is_open();
    const size_t count = is_open ? review.files().size() : 0;
    std::vector<Json> items;
    for (const uint64_t end = next + limit; next < std::min(end, count); ++next) {
        const FileVersion& file = review.files()[next];
        Paths paths(at.leader.state);
        if (const std::string name = version_name(at.leader.state, file, paths); !name.empty())
            items.push_back({{"path", name}, {"in_snapshot", file.snapshot != 0}});
    }
    ApiAnswer page = api_list(items, next < count ? next : 0);
    page.json.merge(review_json(review, is_open))
        .set("not_named", is_open ? review.most_files() - count : 0);
    done(page);
}

void accept_newer(Office& at, const ApiRequest&, const ApiDone& done) {
    if (!at.jobs.review.is_open()) return done({200, {{"message", "there is nothing to accept"}}});
    if (!at.jobs.review.is_done()) return done(still_looking("lumeofs backup newer"));
    if (const auto away = at.jobs.review.not_asked(); !away.empty()) {
        return done(api_error(409,
                              "conflict",
                              away[0] + " may know of more files: start it, or remove it",
                              "lumeofs status"));
    }
    const std::string files = count_text(at.jobs.review.most_files(), "file");
    at.jobs.review.accept([=](const Status& status) {
        if (!status.is_ok()) return done(api_error(status));
        done({200, {{"message", "accepted: " + files + " with newer data, marked as checked"}}});
    });
}

// The order repeats the number that a person has seen.
void show_or_free_unknown(Office& at, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(const uint64_t agreed, request.number("copies", 0, 0, INT64_MAX));
    at.jobs.review.look_for_unknown();
    const auto [copies, bytes] = at.jobs.review.unknown();
    const Json found =
        review_json(at.jobs.review, true).merge({{"copies", copies}, {"bytes", bytes}});
    if (!request.is_order()) return done({200, found});
    if (!at.jobs.review.is_done()) return done(still_looking("lumeofs gc resume"));
    if (at.jobs.review.may_relink_unknown()) {
        return done(api_error(409,
                              "conflict",
                              "restored files may need some of these replicas: first start the "
                              "offline chunk servers, or remove them with `lumeofs node remove`",
                              "lumeofs nodes"));
    }
    if (agreed != copies) {
        return done(api_error(
            409,
            "would_lose_data",
            fmt::format("the number of unreferenced replicas is {}, not {}: nothing has changed",
                        copies,
                        agreed),
            "lumeofs gc resume"));
    }
    at.jobs.review.free_unknown([=](const Status& status) {
        done(status.is_ok() ? ApiAnswer{200, found} : api_error(status));
    });
}

}  // namespace lumeofs::metad
