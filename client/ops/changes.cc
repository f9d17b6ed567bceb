// SPDX-License-Identifier: Apache-2.0
#include "client/ops/changes.h"

#include <sys/stat.h>

#include <algorithm>
#include <utility>

#include "client/rpc/convert.h"
#include "common/base/planted_bug.h"
#include "common/wire/footprint.h"

namespace lumeofs::client {
namespace {

constexpr Nanos kBetweenRemovals = 20 * kMillisecond;

std::optional<Losses::Act> act_of(const wire::MutationOpUnion& op) {
    if (op.AsMake()) return Losses::Act::create;
    if (op.AsUnlink()) return Losses::Act::remove;
    if (op.AsRename() || op.AsLink()) return Losses::Act::rename;
    return std::nullopt;
}

// The file that it creates or removes.
std::optional<Location> file_of(const wire::MutationOpUnion& op) {
    if (const auto* make = op.AsMake(); make && S_ISREG(make->mode))
        return Location{InodeId{make->parent}, make->name};
    if (const auto* unlink = op.AsUnlink(); unlink && !unlink->directory)
        return Location{InodeId{unlink->parent}, unlink->name};
    return std::nullopt;
}

}  // namespace

// The answer brings no lease, as that to a repeated request.
bool Changes::answer_inherited(const Caller& caller,
                               Effect effect,
                               const Task& retry,
                               const MetaDone& done) {
    Recorder& recorder = meta_.recorder();
    if (recorder.wait_for_replay([retry](const Status&) { retry(); })) return true;
    const Result<std::optional<Outcome>> outcome = recorder.outcome(caller.request, effect);
    if (outcome && !*outcome) return false;
    if (!outcome || !(*outcome)->ino) {
        done({outcome.status(), {}});
        return true;
    }
    names_.getattr(caller, (*outcome)->ino, [=, existed = (*outcome)->existed](MetaAnswer found) {
        MetaAnswer answer{found.status, {}, 2};
        answer.reply.attr = std::move(found.reply.attr);
        answer.reply.existed = existed;
        done(std::move(answer));
    });
    return true;
}

void Changes::begin(const ChangePtr& change) {
    Losses& losses = inodes_.losses();
    if (meta_.recorder().is_inherited(change->caller.request) && !change->op.AsSetAttr()) {
        if (names_view(change->op)) return change->done({Status(Errc::io, "it may have run"), {}});
        if (answer_inherited(
                change->caller, Effect::names, [=, this] { begin(change); }, change->done))
            return;
    }
    if (names_view(change->op)) {
        const std::optional<Losses::Act> act = act_of(change->op);
        if (Status may = act ? losses.admit(change->caller, *act) : Status(); !may.is_ok())
            return change->done({may, {}});
        return change_view(meta_, names_, change->caller, change->op, change->done);
    }
    change->began = losses.counts();
    if (acks_.allowed().sole_writer) watch_for_bulk(*change);
    run(change);
}

void Changes::run(const ChangePtr& change) {
    for (Phase phase = Phase::check;;) {
        switch (phase) {
            case Phase::check: phase = check(change); break;
            case Phase::lease: phase = lease(change); break;
            case Phase::plan: phase = choose_plan(change); break;
            case Phase::write_data: phase = write_data(change); break;
            case Phase::follow_closed_data: phase = follow_closed_data(change); break;
            case Phase::report_closes: phase = report_closes(change); break;
            case Phase::submit: phase = submit(change); break;
            case Phase::suspended: return;
        }
    }
}

Task Changes::again(const ChangePtr& change) {
    return [this, change] { run(change); };
}

// --- phases

Changes::Phase Changes::check(const ChangePtr& change) {
    Losses& losses = inodes_.losses();
    Status may = losses.check_names_since(change->began);
    if (const std::optional<Losses::Act> act = act_of(change->op); act && may.is_ok()) {
        may = change->op.AsUnlink() ? losses.admit(change->caller, *act, change->victim)
                                    : losses.admit(change->caller, *act, {}, change->victim);
        if (const std::optional<Location> name = may.is_ok() ? std::nullopt : file_of(change->op))
            may =
                losses.admit(change->caller, *act, {}, losses.renamed_from(change->caller, *name));
        if (!may.is_ok() && !change->victim && find_victim(change, may)) return Phase::suspended;
    }
    if (!may.is_ok()) {
        change->done({may, {}});
        return Phase::suspended;
    }
    change->plan.reset();
    change->dirs = directories_of(change->op);
    for (const InodeId dir : change->dirs) names_.kernel().names_change(dir);
    if (change->directory) change->dirs.push_back(change->directory);
    return may_log(change->caller) && change->caller.waits() ? Phase::lease : Phase::write_data;
}

Changes::Phase Changes::lease(const ChangePtr& change) {
    const NameCache& cache = names_.cache();
    while (!change->lease_refused && change->leases_tried < change->dirs.size()) {
        const InodeId dir = change->dirs[change->leases_tried++];
        if (cache.writes(dir)) continue;
        if (!cache.is_changing(dir) && directories_.take(dir, again(change), change->is_bulk))
            return Phase::suspended;
        change->lease_refused = true;
    }
    for (const InodeId dir : change->dirs) {
        if (cache.writes(dir)) directories_.use(dir);
    }
    return Phase::plan;
}

Changes::Phase Changes::choose_plan(const ChangePtr& change) {
    using Supply = LogQuotas::Supply;
    std::optional<LogPlan> plan = plan_of(*change);
    switch (plan ? quotas_.admit(change->caller, change->op) : Supply::refused) {
        case Supply::requested: quotas_.wait(again(change)); return Phase::suspended;
        case Supply::ready: change->plan = std::move(plan); break;
        case Supply::refused: {
            const std::vector<InodeId>& dirs = change->dirs;
            if (change->is_bulk && dirs.size() == 1 && names_.cache().writes(dirs[0]))
                directories_.give_back_if_partial(dirs[0]);
        }
    }
    return Phase::write_data;
}

// A name that is replaced never shows less than was written before (N9) [69 an empty file takes
// the name].
Changes::Phase Changes::write_data(const ChangePtr& change) {
    const auto* link = change->op.AsLink();
    const auto* rename = change->op.AsRename();
    const std::optional<LogPlan>& plan = change->plan;
    const bool is_needed =
        link || (rename && (!plan || plan->victim || inodes_.losses().is_marked(plan->subject)));
    if (!is_needed || change->next_data_phase > Phase::write_data) return Phase::follow_closed_data;
    change->next_data_phase = Phase::follow_closed_data;
    const Task then = again(change);
    if (link) {
        after_data(change, InodeId{link->ino}, then);
        return Phase::suspended;
    }
    const Task both = [=, this] {
        after_data(change, InodeId{rename->new_parent}, rename->new_name, then);
    };
    const bool exchanges = rename->flags == wire::kRenameExchange;
    after_data(change, InodeId{rename->parent}, rename->name, exchanges ? both : then);
    return Phase::suspended;
}

// A rename at the leader may publish a whole tree. A program that has copied one ends with the
// attributes of its top directory, and may then remove the original (A10).
Changes::Phase Changes::follow_closed_data(const ChangePtr& change) {
    const InodeId victim = change->plan ? change->plan->victim : InodeId{};
    const auto may_end_tree = [&] {
        const InodeId ino = wire::attributes_changed_by(change->op);
        const std::optional<Attr> attr = ino ? names_.attr(ino) : std::nullopt;
        return ino && (attr ? S_ISDIR(attr->mode) : !inodes_.find(ino));
    };
    const bool is_needed =
        victim ||
        (!change->plan && (change->op.AsRename() || change->op.AsUnlink() || may_end_tree()));
    if (!is_needed || change->next_data_phase > Phase::follow_closed_data)
        return Phase::report_closes;
    change->next_data_phase = Phase::report_closes;
    const bool is_last_name = victim && names_.attr(victim)->nlink == 1;
    const Task written = [=, this, before = inodes_.losses().counts()] {
        const Status status = inodes_.losses().check_data_since(before);
        status.is_ok() ? run(change) : change->done({status, {}});
    };
    const bool waits = acks_.wait_for_closed_data(is_last_name ? victim : InodeId{}, written);
    return waits ? Phase::suspended : Phase::report_closes;
}

// A change from memory waits for nothing, so it can overtake a close as it overtakes the data.
Changes::Phase Changes::report_closes(const ChangePtr& change) {
    const bool is_needed =
        !change->plan && (change->op.AsRename() || change->op.AsLink()) && !closes_.is_idle();
    if (!is_needed || change->next_data_phase > Phase::report_closes) return Phase::submit;
    change->next_data_phase = Phase::submit;
    closes_.flush([=, this](const Status& status) {
        status.is_ok() ? run(change) : change->done({status, {}});
    });
    return Phase::suspended;
}

Changes::Phase Changes::submit(const ChangePtr& change) {
    NameLog& log = names_.log();
    const auto* rename = change->op.AsRename();
    if (!change->plan) {
        rename ? names_.before_rename(*rename, [=, this] { commit(change); }) : commit(change);
    } else if (log.full() || (change->op.AsMake() && !log.has_inodes())) {
        log.wait_for_room(again(change));
    } else {
        if (rename) names_.before_rename(*rename, [] {});  // both are leased: it asks nothing
        answer(*change, std::move(*change->plan));
    }
    return Phase::suspended;
}

// --- their parts

// A fence may spare the file that a change removes or replaces. False: it does neither.
// A rename in a private directory can precede the loss of its file's data, and the program's next
// attempt must replace that file. Nobody can read an incomplete one, so no data is destroyed.
bool Changes::find_victim(const ChangePtr& change, const Status& fenced) {
    const auto* unlink = change->op.AsUnlink();
    const auto* rename = change->op.AsRename();
    if (!unlink && (!rename || rename->flags != 0)) return false;
    const InodeId dir{unlink ? unlink->parent : rename->new_parent};
    names_.lookup({}, dir, unlink ? unlink->name : rename->new_name, [=, this](const auto& found) {
        const Result<Attr> attr = attr_of(found);
        if (rename && (!attr || (attr->flags & InodeFlags::kDataPending) == 0))
            return change->done({fenced, {}});
        if (!attr) return change->done({attr.status(), {}});
        change->victim = attr->ino;
        run(change);
    });
    return true;
}

// An attempt that has failed leaves its file under the former name of the lost one.
void Changes::admit_truncation(const Caller& caller, InodeId ino, const StatusDone& done) {
    Losses& losses = inodes_.losses();
    const Status may = losses.admit(caller, Losses::Act::remove, ino);
    const InodeId dir = may.is_ok() ? InodeId{} : losses.former_directory(caller);
    if (!dir) return done(may);
    wire::GetPathT op;
    op.ino = ino.value;
    op.below = dir.value;
    meta_.query({}, op, [=, &losses](const MetaAnswer& answer) {
        const Bytes& path = answer.reply.data;
        if (path.empty()) return done(may);
        const InodeId redone = losses.renamed_from(caller, {dir, {path.begin() + 1, path.end()}});
        done(losses.admit(caller, Losses::Act::remove, ino, redone));
    });
}

void Changes::after_data(const ChangePtr& change,
                         InodeId dir,
                         const std::string& name,
                         const Task& then) {
    const std::optional<InodeId> file = names_.counts({}) ? names_.child(dir, name) : std::nullopt;
    if (file || !inodes_.any_unwritten()) return after_data(change, file.value_or(InodeId{}), then);
    names_.lookup({}, dir, name, [=, this](const MetaAnswer& found) {
        if (!found.status.is_ok() && found.status.code() != Errc::noent)
            return change->done({found.status, {}});
        after_data(change, InodeId{found.reply.attr ? found.reply.attr->ino : 0}, then);
    });
}

void Changes::after_data(const ChangePtr& change, InodeId ino, const Task& then) {
    const InodePtr file = planted_bug("client.name_before_data") ? nullptr : inodes_.find(ino);
    const auto written = [=, this](const Status& flushed) {
        const Status may =
            inodes_.losses().admit(change->caller, Losses::Act::rename, ino, change->victim);
        const Status status = may.is_ok() ? flushed : may;
        status.is_ok() ? then() : change->done({status, {}});
    };
    if (file && change->plan && change->op.AsLink() && acks_.is_new(*file))
        return written(Status());
    if (file && !flusher_.send_ahead(file)) return flusher_.flush(file, written);
    if (file && file->dirty()) names_.log().rest_on(ino);
    written(Status());
}

bool Changes::may_log(const Caller& caller) const {
    return !caller.is_kernel_thread && names_.counts(caller) && acks_.may_log_names();
}

bool Changes::would_log(const Caller& caller, const wire::SetAttrT& op) const {
    Change change{caller, {}, {}};
    change.op.Set(wire::SetAttrT(op));
    return may_log(caller) && plan_of(change).has_value();
}

std::optional<LogPlan> Changes::plan_of(const Change& change) const {
    const NameCache& cache = names_.cache();
    std::optional<LogPlan> plan = plan_change(cache, change.op);
    if (!plan) return plan;
    const bool moves_synced = (change.op.AsRename() && acks_.synced().contains(plan->subject)) ||
                              (plan->victim && acks_.synced().contains(plan->victim));
    if (moves_synced && !planted_bug("client.synced_removal_logged")) return std::nullopt;
    if (wire::attributes_changed_by(change.op)) {
        const wire::IdMap* ids = meta_.exported() ? meta_.exported()->ids.get() : nullptr;
        if ((wire::changes_acl(change.op) && !directories_.logs_acls()) ||
            !applies_as_planned(change.op, *cache.attr(plan->subject), change.caller, ids))
            return std::nullopt;
    }
    if (const auto* make = change.op.AsMake()) {
        if (S_ISDIR(make->mode) && !directories_.may_log_mkdir(InodeId{make->parent})) plan.reset();
    } else if (cache.is_written(plan->subject) && !acks_.allowed().sole_writer) {
        // The topmost private directory is itself an entry of a shared one.
        if (!cache.is_written(InodeId{cache.wire_attr(plan->subject)->parent})) plan.reset();
    }
    return plan;
}

std::vector<InodeId> Changes::directories_of(const wire::MutationOpUnion& op) const {
    std::vector<InodeId> dirs;
    for (const wire::Footprint::Name& name : wire::footprint_of(op).names)
        dirs.push_back(name.parent);
    if (const auto* unlink = op.AsUnlink(); unlink && unlink->directory) {
        const auto victim = names_.child(InodeId{unlink->parent}, unlink->name);
        if (victim && *victim) dirs.push_back(*victim);
    }
    return dirs;
}

// The kernel does not say in which directory it found an inode, but the leader's answers do.
void Changes::watch_for_bulk(Change& change) {
    const InodeId ino = wire::attributes_changed_by(change.op);
    if (!ino && !change.op.AsUnlink()) return bulk_.added_name(change.caller.pid);
    if (!wire::fits_batch(change.op)) return;
    change.is_bulk = bulk_.is_active(meta_.cluster_now());
    if (ino) change.directory = names_.cache().leased_under(ino);
    if (ino && !change.directory && change.is_bulk) {
        const std::optional<Attr> attr = names_.attr(ino);
        change.directory = attr && S_ISDIR(attr->mode) ? ino : bulk_.take_missed_directory();
    }
    change.done =
        [this, pid = change.caller.pid, done = std::move(change.done)](MetaAnswer answer) {
            if (answer.status.is_ok())
                bulk_.changed(pid, meta_.cluster_now(), InodeId{answer.reply.directory});
            done(std::move(answer));
        };
}

void Changes::commit(const ChangePtr& change) {
    MetaDone done = std::move(change->done);
    if (const auto* make = change->op.AsMake();
        make && S_ISDIR(make->mode) && acks_.allowed().names) {
        done = [this, done = std::move(done)](MetaAnswer answer) {
            if (answer.status.is_ok() && answer.reply.attr)
                directories_.created(InodeId{answer.reply.attr->ino});
            done(std::move(answer));
        };
    }
    if ((change->op.AsUnlink() || change->op.AsRename()) && !acks_.synced().empty()) {
        done = [this, done = std::move(done)](MetaAnswer answer) {
            const auto forget = [this](const wire::AttrT* attr) {
                if (attr && attr->mode != 0 && attr->nlink == 0)
                    acks_.synced().removed(InodeId{attr->ino});
            };
            forget(answer.reply.attr.get());
            for (const auto& attr : answer.reply.changed) forget(attr.get());
            done(std::move(answer));
        };
    }
    names_.change(change->caller, std::move(change->op), std::move(done));
}

// The cache and the log take it in one step. The caller finds both so.
void Changes::answer(Change& change, LogPlan plan) {
    if (Status may = lost_locks_.check(change.caller.pid); !may.is_ok())
        return change.done({may, {}});
    has_begun(change.caller.fate);
    NameCache& cache = names_.cache();
    NameLog::Entry entry;
    wire::LoggedOpT& logged = entry.op;
    for (const auto& [ino, effect] : plan.touched) {
        const std::optional<Attr> before = cache.attr(ino);
        meta_.observe_time(before->ctime_ns);
        names_.log().note_version(ino, before->version);
        if (ino == plan.subject) entry.before = before;
    }
    logged.time_ns = names_.log().next_time();
    logged.caller = to_wire(change.caller);
    logged.ino = plan.victim.value;
    // A program that has just looked the name up may still open a file that is replaced.
    logged.open = plan.victim && (change.op.AsRename() || inodes_.find(plan.victim)) &&
                  !planted_bug("client.open_victim_is_freed");

    MetaAnswer answer;
    quotas_.charge(change.caller, change.op, &answer.reply);
    if (auto* make = change.op.AsMake()) {
        const bool writer = (make->open_flags & static_cast<uint32_t>(wire::OpenFlags::write)) != 0;
        // An exclusive creation may be a claim, on which its program acts without a further call.
        answer.exposed_by_opener = writer && !make->exclusive;
        make->exclusive = true;
        plan.subject = names_.log().next_inode();
        logged.ino = plan.subject.value;
        const InodeId parent{make->parent};
        const Attr made = newborn(*cache.attr(parent), *make, logged);
        // A replay or a recovery copy gets no wider mode, whatever becomes of the default ACL.
        make->mode &= made.mode | ~0777u;
        cache.add_made(made, parent);
        if (S_ISDIR(make->mode)) directories_.made(plan.subject, parent);
        plan.touched.emplace_back(plan.subject, nullptr);
        answer.reply.lease = writer ? wire::LeaseMode::write : wire::LeaseMode::read;
        answer.reply.grant_number = 1;
        answer.data_pending = make->data_pending = writer && acks_.allowed().close;
    }
    for (const auto& [ino, effect] : plan.touched) {
        if (!effect) continue;
        effect(*cache.kept_attr(ino), logged.time_ns);
        names_.kernel().changes(ino, change.caller.pid);
        const bool is_replaced = ino == plan.victim && ino != plan.subject;
        if (is_replaced || inodes_.find(ino)) answer.reply.changed.push_back(cache.wire_attr(ino));
    }
    answer.reply.attr = cache.wire_attr(plan.subject);
    logged.subject = change.op.AsRename() || change.op.AsLink() ? plan.subject.value : 0;
    answer.logged = true;
    cache.follow(change.op, plan.subject, plan.victim);
    if (const auto* rename = change.op.AsRename())
        inodes_.losses().renamed(plan.subject, {InodeId{rename->parent}, rename->name});
    const bool removes_directory = change.op.AsUnlink() && change.op.AsUnlink()->directory;
    if (change.op.AsUnlink()) removing_until_ = logged.time_ns + kBetweenRemovals;
    entry.thread = change.caller.pid;
    entry.request = change.caller.request;
    entry.touched = std::move(plan.touched);
    logged.op = std::move(change.op);
    names_.log().append(std::move(entry));
    for (const auto& [ino, effect] : names_.log().entries().back().touched) {
        if (!answer.exposed_by_opener)
            inodes_.losses().logged(change.caller, ino, names_.log().end());
    }
    if (removes_directory) directories_.removed(plan.victim);
    change.done(std::move(answer));
}

void Changes::before_listing(const Caller& caller, InodeId dir, const Task& list) {
    const NameCache& cache = names_.cache();
    const bool removing = meta_.cluster_now() < removing_until_ && cache.attr(dir) &&
                          !cache.is_written(dir) &&
                          cache.is_written(InodeId{cache.wire_attr(dir)->parent});
    const bool is_bulk = cache.attr(dir) && !cache.is_written(dir) &&
                         bulk_.expects_changes_after_listing(caller.pid, meta_.cluster_now());
    if (!(removing || is_bulk) || !may_log(caller) || !directories_.take(dir, list, is_bulk))
        list();
}

// --- fsync

void Changes::sync(const Caller& caller, InodeId ino, StatusDone done) {
    if (ino && acks_.allowed().names) acks_.synced().add(ino);
    NameLog& log = names_.log();
    const uint64_t end = planted_bug("client.sync_without_names") ? 0 : log.end();
    log.hurry(end);
    log.when_answered(end, [=, this, done = std::move(done)](const Status& status) {
        if (!caller.waits()) return done(status);
        Losses& losses = inodes_.losses();
        const Status lost = ino ? losses.tell_fsync(caller, ino) : losses.tell_barrier(caller);
        done(lost.is_ok() ? status : lost);
    });
}

}  // namespace lumeofs::client
