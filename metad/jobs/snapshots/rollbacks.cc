// SPDX-License-Identifier: Apache-2.0
#include "metad/jobs/snapshots/rollbacks.h"

#include "common/base/text.h"
#include "common/base/words.h"
#include "metad/jobs/base/paths.h"
#include "metad/jobs/snapshots/rollback_run.h"
#include "metad/jobs/snapshots/snapshot_schedules.h"

namespace lumeofs::metad {
namespace {

constexpr size_t kRecordBytesMax = 512;  // of a directive's word

bool is_rollback_record(const DirectiveRow& row) {
    return row.kind == Directive::snapshot_schedule && !row.node;
}

}  // namespace

Rollbacks::Rollbacks(Here& here, const LeaderParts& parts)
    : here_(here), leader_(parts.leader), names_(parts.names) {
    for (const DirectiveRow& row : leader_.directives()) {
        if (!is_rollback_record(row) || row.amount < serial_) continue;
        serial_ = row.amount;
        record_ = Json::parse(row.word);
    }
}

bool Rollbacks::is_unfinished() const {
    return state() == "running" || state() == "failed" || state() == "incomplete";
}

bool Rollbacks::needs(uint64_t snapshot) const {
    return (is_unfinished() && record_["target"].number() == snapshot) ||
           (proposed_ && (*proposed_)["target"].number() == snapshot);
}

std::string Rollbacks::name_of_snapshot(std::string_view key) const {
    const uint64_t id = record_[key].number();
    const auto rows = id == 0 ? std::vector<SnapshotRow>() : leader_.state.snapshots(id - 1, 1);
    return rows.empty() || rows[0].id != id ? "" : rows[0].name;
}

Json Rollbacks::json() const {
    if (record_.is_null()) return {{"state", "none"}};
    const std::vector<std::string>& paths = run_ ? run_->skipped_paths : skipped_paths_;
    return {{"state", state()},
            {"id", record_["id"]},
            {"path", Paths(leader_.state).called(InodeId{record_["dir"].number()})},
            {"name", Json::unless_empty(name_of_snapshot("target"))},
            {"saved_as", Json::unless_empty(name_of_snapshot("saved"))},
            {"changes", run_ ? run_->changes : record_["changes"].number()},
            {"skipped", run_ ? run_->skipped : record_["skipped"].number()},
            {"skipped_paths", std::vector<Json>(paths.begin(), paths.end())},
            {"why", record_["why"]}};
}

void Rollbacks::add_trouble(std::vector<SnapshotTrouble>* found) const {
    if (!is_unfinished() || state() == "running") return;
    const Json shown = json();
    const std::string path = shown["path"].text(), name = shown["name"].text();
    const std::string outcome = state() == "failed"
                                    ? "failed: " + shown["why"].text()
                                    : "skipped " + count_text(shown["skipped"].number(), "name");
    found->push_back(
        {true,
         path,
         fmt::format("the rollback of {} {}", path, outcome),
         name.empty()
             ? ""
             : fmt::format("lumeofs snapshot rollback {} {}", shell_word(path), shell_word(name))});
}

// Requires: no other record is proposed.
void Rollbacks::save(const Json& record, const std::function<void(const Status&)>& then) {
    proposed_ = record;
    leader_.direct(
        {.kind = Directive::snapshot_schedule, .word = record.compact(), .amount = ++serial_},
        [this, then](const Status& status) {
            if (status.is_ok()) record_ = *proposed_;
            proposed_.reset();
            then(status);
        });
}

// A repeated request joins the rollback that runs.
void Rollbacks::start(InodeId dir, uint64_t snapshot, const ApiDone& done) {
    if (proposed_) {
        return void(leader_.loop.after(kLookAgain,
                                       leader_.guarded([=, this] { start(dir, snapshot, done); })));
    }
    if (state() == "running") {
        if (record_["dir"].number() == dir.value && record_["target"].number() == snapshot)
            return done({202, json()});
        return done(
            api_error(409,
                      "busy",
                      "a rollback of " + json()["path"].text() + " is running in this volume",
                      "lumeofs snapshot rollback"));
    }
    const Json record = {
        {"state", "running"}, {"id", serial_ + 1}, {"dir", dir.value}, {"target", snapshot}};
    save(record, [this, done](const Status& status) {
        if (!status.is_ok()) return done(api_error(status));
        skipped_paths_.clear();
        done({202, json()});
        tick();
    });
}

void Rollbacks::cancel(const ApiDone& done) {
    if (proposed_)
        return void(leader_.loop.after(kLookAgain, leader_.guarded([=, this] { cancel(done); })));
    if (!is_unfinished()) return done({200, json()});
    Json record = record_;
    if (run_) {
        record.set("changes", run_->changes).set("skipped", run_->skipped);
        run_->stop(Status(Errc::canceled));
        cancelled_ = std::exchange(run_, nullptr);
    }
    ++attempt_;
    is_attempting_ = false;
    save(record.set("state", "cancelled").set("why", Json()), [this, done](const Status& status) {
        done(status.is_ok() ? ApiAnswer{200, json()} : api_error(status));
    });
}

void Rollbacks::tick() {
    if (proposed_) return;
    std::vector<DirectiveRow> rows;
    std::ranges::copy_if(leader_.directives(), std::back_inserter(rows), is_rollback_record);
    std::ranges::sort(rows, {}, &DirectiveRow::amount);
    for (size_t i = 0; i + 1 < rows.size(); ++i) leader_.direct(rows[i], {}, true);
    if (state() == "running" && !cancelled_ && !std::exchange(is_attempting_, true)) save_tree();
}

void Rollbacks::save_tree() {
    wire::MakeSnapshotT make;
    make.dir = record_["dir"].number();
    const TreeView snapshots(leader_.state, wire::kSnapshotsView);
    const std::string name = "before-rollback-" + snapshot_time_text(leader_.loop.wall_now());
    make.name = name;
    for (int number = 2; snapshots.child(InodeId{make.dir}, make.name); ++number)
        make.name = fmt::format("{}-{}", name, number);
    wire::MutationOpUnion op;
    op.Set(std::move(make));
    names_.carry_out(std::move(op), [this, attempt = attempt_](const wire::MetaReplyT& reply) {
        const auto code = static_cast<Errc>(reply.errc);
        if (attempt != attempt_ || code == Errc::not_leader) return;
        if (code != Errc::ok) {
            const std::string why = reply.text.empty() ? errc_text(code) : reply.text;
            return conclude(Status(code, "cannot save the present state: " + why));
        }
        const uint64_t saved = reply.changes;
        if (record_["saved"].number() != 0) return run_attempt(saved);
        // Nothing changes before the record names the snapshot that undoes the whole rollback.
        save(Json(record_).set("saved", saved), [this, saved](const Status& status) {
            is_attempting_ = status.is_ok();
            if (is_attempting_) run_attempt(saved);
        });
    });
}

void Rollbacks::run_attempt(uint64_t saved) {
    const auto ended = [this, attempt = attempt_](const Status& status) {
        attempt == attempt_ ? conclude(status) : cancelled_.reset();
    };
    run_ = std::make_shared<RollbackRun>(leader_,
                                         names_,
                                         InodeId{record_["dir"].number()},
                                         record_["target"].number(),
                                         saved,
                                         ended);
    run_->start();
}

void Rollbacks::conclude(const Status& status) {
    Json record = record_;
    const uint64_t skipped = run_ ? run_->skipped : 0;
    record.set("state", !status.is_ok() ? "failed" : skipped > 0 ? "incomplete" : "done");
    record.set("changes", run_ ? run_->changes : 0).set("skipped", skipped);
    if (!status.is_ok()) record.set("why", status.text());
    if (!status.is_ok() && (status.text().empty() || record.compact().size() > kRecordBytesMax))
        record.set("why", errc_text(status.code()));
    if (run_) skipped_paths_ = run_->skipped_paths;
    save(record, [this](const Status& saved) {
        ++attempt_;
        is_attempting_ = false;
        run_.reset();
        if (!saved.is_ok()) return;
        const Json shown = json();
        here_.note(state() == "done" ? LogLevel::info : LogLevel::warn,
                   "ROLLBACK",
                   "",
                   fmt::format("the rollback of {} to snapshot '{}' ended as {}",
                               escape_controls(shown["path"].text()),
                               escape_controls(shown["name"].text()),
                               state()));
    });
}

}  // namespace lumeofs::metad
