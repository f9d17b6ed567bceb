// SPDX-License-Identifier: Apache-2.0
#include "metad/jobs/snapshots/rollbacks.h"

#include "common/base/text.h"
#include "common/base/words.h"
#include "metad/jobs/base/paths.h"
#include "metad/jobs/base/polling.h"
#include "metad/jobs/snapshots/rollback_run.h"
#include "metad/jobs/snapshots/snapshot_schedules.h"

namespace lumeofs::metad {

Rollbacks::Rollbacks(const JobContext& context)
    : report_event_(context.report_event),
      leader_(context.parts.leader),
      names_(context.parts.names),
      record_(record::Rollback::load(leader_.records())) {}

bool Rollbacks::is_unfinished() const {
    return state() == State::running || state() == State::failed || state() == State::incomplete;
}

bool Rollbacks::needs(uint64_t snapshot) const {
    return (is_unfinished() && record_.target_snapshot == snapshot) ||
           (proposed_ && proposed_->target_snapshot == snapshot);
}

std::string Rollbacks::name_of_snapshot(uint64_t id) const {
    const auto rows = id == 0 ? std::vector<SnapshotRow>() : leader_.state.snapshots(id - 1, 1);
    return rows.empty() || rows[0].id != id ? "" : rows[0].name;
}

Json Rollbacks::json() const {
    if (state() == State::none) return {{"state", "none"}};
    const std::vector<std::string>& paths = run_ ? run_->skipped_paths : skipped_paths_;
    const auto counts = record_.counts.value_or(record::Rollback::Counts());
    return {{"state", record_.state_name()},
            {"id", record_.id},
            {"path", Paths(leader_.state).called(record_.dir)},
            {"name", Json::unless_empty(name_of_snapshot(record_.target_snapshot))},
            {"saved_as", Json::unless_empty(name_of_snapshot(record_.saved_snapshot))},
            {"changes", run_ ? run_->changes : counts.changes},
            {"skipped", run_ ? run_->skipped : counts.skipped},
            {"skipped_paths", std::vector<Json>(paths.begin(), paths.end())},
            {"why", state() == State::failed ? Json(record_.why) : Json()}};
}

void Rollbacks::add_trouble(std::vector<SnapshotTrouble>* found) const {
    if (!is_unfinished() || state() == State::running) return;
    const Json shown = json();
    const std::string path = shown["path"].text(), name = shown["name"].text();
    const std::string outcome = state() == State::failed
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
void Rollbacks::save(record::Rollback next, const std::function<void(const Status&)>& then) {
    next.serial = ++serial_;
    proposed_ = next;
    leader_.propose(next.save(), [this, then](const Status& status) {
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
    if (state() == State::running) {
        if (record_.dir == dir && record_.target_snapshot == snapshot) return done({202, json()});
        return done(
            api_error(409,
                      "busy",
                      "a rollback of " + json()["path"].text() + " is running in this volume",
                      "lumeofs snapshot rollback"));
    }
    const record::Rollback next{
        .state = State::running, .id = serial_ + 1, .dir = dir, .target_snapshot = snapshot};
    save(next, [this, done](const Status& status) {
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
    record::Rollback next = record_;
    next.state = State::cancelled;
    if (run_) {
        next.counts = record::Rollback::Counts{run_->changes, run_->skipped};
        run_->stop(Status(Errc::canceled));
        cancelled_ = std::exchange(run_, nullptr);
    }
    ++attempt_;
    is_attempting_ = false;
    save(next, [this, done](const Status& status) {
        done(status.is_ok() ? ApiAnswer{200, json()} : api_error(status));
    });
}

void Rollbacks::tick() {
    if (proposed_) return;
    for (const RecordChange& erasure : record::Rollback::erase_superseded(leader_.records()))
        leader_.propose(erasure);
    if (state() == State::running && !cancelled_ && !std::exchange(is_attempting_, true))
        save_tree();
}

void Rollbacks::save_tree() {
    wire::MakeSnapshotT make;
    make.dir = record_.dir.value;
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
        if (record_.saved_snapshot != 0) return run_attempt(saved);
        // Nothing changes before the record names the snapshot that undoes the whole rollback.
        record::Rollback next = record_;
        next.saved_snapshot = saved;
        save(next, [this, saved](const Status& status) {
            is_attempting_ = status.is_ok();
            if (is_attempting_) run_attempt(saved);
        });
    });
}

void Rollbacks::run_attempt(uint64_t saved) {
    const auto ended = [this, attempt = attempt_](const Status& status) {
        attempt == attempt_ ? conclude(status) : cancelled_.reset();
    };
    run_ = std::make_shared<RollbackRun>(
        leader_, names_, record_.dir, record_.target_snapshot, saved, ended);
    run_->start();
}

void Rollbacks::conclude(const Status& status) {
    record::Rollback next = record_;
    const uint64_t skipped = run_ ? run_->skipped : 0;
    next.state = !status.is_ok() ? State::failed : skipped > 0 ? State::incomplete : State::done;
    next.counts = record::Rollback::Counts{run_ ? run_->changes : 0, skipped};
    if (!status.is_ok()) next.why = status.text();
    if (!status.is_ok() && (next.why.empty() || !next.fits())) next.why = errc_text(status.code());
    if (run_) skipped_paths_ = run_->skipped_paths;
    save(next, [this](const Status& saved) {
        ++attempt_;
        is_attempting_ = false;
        run_.reset();
        if (!saved.is_ok()) return;
        const Json shown = json();
        report_event_(state() == State::done ? LogLevel::info : LogLevel::warn,
                      "ROLLBACK",
                      "",
                      fmt::format("the rollback of {} to snapshot '{}' ended as {}",
                                  escape_controls(shown["path"].text()),
                                  escape_controls(shown["name"].text()),
                                  record_.state_name()));
    });
}

}  // namespace lumeofs::metad
