// SPDX-License-Identifier: Apache-2.0
// The trash: list, restore, purge. Each request does a bounded part, and says where to go on.
//
// With `prepare`, a restore changes nothing until it has put its first entry into `next`. A request
// that is repeated after a lost reply then neither fails nor goes on to an earlier removal.
// Nor does it stop early: `next` says how far back the removal reaches before those entries leave.
//
// `rm -r` removes a directory after all that was in it. So a tree is restored in the reverse order
// of its removal, and every entry finds its directory. It is purged in the order of its removal.
#include <sys/stat.h>

#include <sstream>

#include "common/base/quantities.h"
#include "common/base/text.h"
#include "common/base/words.h"
#include "metad/admin/routes.h"
#include "metad/admin/routes/change_authors.h"
#include "metad/admin/routes/tree_orders.h"
#include "metad/admin/routes/user_scope.h"
#include "metad/jobs/base/paths.h"
#include "metad/namespace/apply/command_time.h"

namespace lumeofs::metad {
namespace {

constexpr uint32_t kEntriesLookedAt = 1'000;  // in one task
constexpr size_t kEntriesAhead = 50'000;      // in memory, for one request
constexpr Nanos kTimePerRequest = kSecond;
constexpr uint64_t kNewest = INT64_MAX;
// Removals that follow each other more closely are one.
constexpr auto kPauseWithinRemoval = static_cast<uint64_t>(kMinute);

// The paths that entries had. One whose directory was purged begins with a question mark.
class OldPaths {
public:
    OldPaths(TreeReads& trees, const UserScope& scope) : trees_(trees), scope_(scope) {}

    std::string of(const TrashRow& entry) {
        return scope_.shown_root + of(entry.parent) + "/" + entry.name;
    }
    bool is_at_or_below(const TrashRow& entry, const std::string& path) {
        return path == "/" || (of(entry) + "/").starts_with(path + "/");
    }

private:
    const std::string& of(InodeId dir) {
        const auto [known, is_new] = paths_.try_emplace(dir);
        std::string& path = known->second;
        for (InodeId at = dir; is_new && at != scope_.root;) {
            const auto place =
                path.size() < kMaxPathBytes ? trees_.last_place_of(at) : std::nullopt;
            path.insert(0, place ? "/" + place->name : "?");
            at = place ? place->parent : scope_.root;
        }
        return path;
    }

    TreeReads& trees_;
    const UserScope& scope_;
    std::map<InodeId, std::string> paths_;
};

// By live names, or else by the last that were removed. Empty: a name is neither.
struct Step {
    InodeId ino;
    std::optional<TrashRow> entry;
};
std::vector<Step> way_to(StateMachine& state,
                         const UserScope& scope,
                         const std::vector<std::string>& names) {
    std::vector<Step> way{{scope.root, {}}};
    for (const std::string& name : names) {
        const InodeId dir = way.back().ino;
        if (!scope.may(state, dir, kMayExecute)) return {};
        const std::optional<InodeId> live = state.resolve(dir, name);
        auto entry = live ? std::nullopt : scope.last_trashed(state, dir, name);
        // A user's file may be in a removed directory of somebody else.
        if (!live && !entry && &name != &names.back()) entry = state.last_trashed(dir, name);
        if (!live && !entry) return {};
        way.push_back({live ? *live : entry->ino, entry});
    }
    return way;
}

std::vector<InodeId> inodes_on(const std::vector<Step>& way) {
    std::vector<InodeId> inodes(way.size());
    std::ranges::transform(way, inodes.begin(), &Step::ino);
    return inodes;
}

void with_way(Office& at,
              const UserScope& scope,
              const ApiRequest& request,
              const ApiDone& done,
              const std::function<void(const std::vector<std::string>&)>& then) {
    LFS_OR_ANSWER(const auto names, names_in(request, "path"));
    const Task look = [=, &at] {
        if (!way_to(at.leader.state, scope, names).empty()) return then(names);
        if (scope.user) {
            return done(api_error(404,
                                  "not_found",
                                  "the trash has no file of yours at " + scope.path(names),
                                  "lumeofs trash list"));
        }
        done(api_error(404,
                       "not_found",
                       std::string(inode_of(at.leader.state, request).status().text()) +
                           "; nor is it in the trash, which is off by default",
                       "lumeofs trash list"));
    };
    after_logs(at, names, look, scope.root);
}

void add_entry(wire::RestoreT* op, const TrashRow& entry, const Place& place) {
    auto& one = *op->entries.emplace_back(std::make_unique<wire::RestoredT>());
    one.entry = entry.entry;
    one.ino = entry.ino.value;
    one.parent = place.parent.value;
    one.name = place.name;
}

// The next entries to restore, and the position after them.
struct Batch {
    uint64_t cursor = 0, last = 0, left_out = 0;
    bool at_end = false;
    std::vector<TrashRow> entries = {};
    std::set<InodeId> inodes = {};
    std::set<std::pair<InodeId, std::string>> names = {};
};

// One request that restores or purges.
struct Work : std::enable_shared_from_this<Work> {
    Work(Office& office, ApiDone done_in) : at(office), done(std::move(done_in)) {}

    void answer(bool at_end) const {
        if (at_end && last == 0 && otherwise) return done(*otherwise);
        Json out = {{"done", count}, {"left_out", left_out}, {"why", Json::unless_empty(why)}};
        if (at_end && last != 0 && since == 0)
            out.set("removed_at", date_text(static_cast<Nanos>(last)));
        const std::string rest = since != 0 ? fmt::format(":0:0:{}", since) : "";
        done({200,
              out.set("next", at_end ? Json() : Json(fmt::format("{}:{}{}", cursor, last, rest)))});
    }
    void answer_prepared(const TrashRow& first, uint64_t before, uint64_t since_entry) const {
        std::string next =
            fmt::format("{}:{}:{}:{}", before, since_entry, first.entry, first.ino.value);
        if (since != 0) next += fmt::format(":{}", since);
        done({200, {{"done", 0}, {"left_out", left_out}, {"why", Json()}, {"next", next}}});
    }
    // Also by an earlier try of this request, which may still have been waiting.
    bool was_restored(uint64_t entry, InodeId ino) const;
    wire::RestoreT new_restore() const {
        wire::RestoreT op;
        if (scope.user) op.user = std::make_unique<wire::CallerT>(*scope.user);
        return op;
    }
    void go_on(void (Work::*step)(), Nanos rest = 0) {
        if (at.leader.loop.now() > until) return answer(false);
        at.leader.loop.after(
            std::max<Nanos>(rest, 0),
            at.leader.guarded([self = shared_from_this(), step] { (*self.*step)(); }));
    }
    Status read_cursor(const ApiRequest& request);
    void restore_way(std::vector<Step> way, const std::optional<Place>& to);
    void extend(Batch& batch, size_t most) const;
    void look_ahead();
    void restore_below();
    void purge();

    Office& at;
    const ApiDone done;
    const Nanos until = at.leader.loop.now() + kTimePerRequest;
    UserScope scope;
    std::string path;
    InodeId top;
    uint64_t cursor = 0;  // the last entry that was looked at
    uint64_t last = 0;    // the oldest entry that is known to belong to the removal
    uint64_t since = 0;   // 0: the last removal alone
    bool is_repeatable = false, prepares = false;
    uint64_t first_entry = 0;  // of a prepared restore
    InodeId first_inode;
    Batch ahead;
    uint64_t count = 0, left_out = 0;
    std::string why;
    std::optional<ApiAnswer> otherwise;  // the answer if nothing can be restored
};

Status Work::read_cursor(const ApiRequest& request) {
    const std::string given = request.arguments["after"].text();
    if (given.empty()) return Status();
    std::vector<uint64_t> fields;
    std::istringstream parts(given);
    for (std::string part; std::getline(parts, part, ':');)
        fields.push_back(parse_number(part).value_or(UINT64_MAX));
    if ((fields.size() != 2 && fields.size() != 4 && fields.size() != 5) ||
        std::ranges::max(fields) > kNewest)
        return Status(Errc::inval, "after must be the `next` value of the previous response");
    fields.resize(5);
    cursor = fields[0];
    last = fields[1];
    first_entry = fields[2];
    first_inode = InodeId{fields[3]};
    since = fields[4];
    return Status();
}

bool Work::was_restored(uint64_t entry, InodeId ino) const {
    if (entry == 0) return false;
    const std::vector<TrashRow> entries = at.leader.state.trash_after(entry - 1, 1);
    return (entries.empty() || entries[0].entry != entry) &&
           at.leader.state.inode(ino).value_or(wire::AttrT()).nlink != 0;
}

// The entry at the path, and the directories above it that were removed. With `to` that one alone.
void Work::restore_way(std::vector<Step> way, const std::optional<Place>& to) {
    if (to) way.erase(way.begin(), way.end() - 1);
    top = way.back().ino;
    const auto gone = std::ranges::find_if(way, [](const Step& step) { return bool(step.entry); });
    if (gone == way.end()) return restore_below();
    const auto is_foreign = [this](const Step& step) {
        return !scope.owns(at.leader.state, step.ino);
    };
    if (std::any_of(gone, way.end(), is_foreign)) {
        return done(
            api_error(403,
                      "forbidden",
                      path + " was in a removed directory of another user",
                      fmt::format("lumeofs trash restore {} --to NEW_PATH", shell_word(path))));
    }
    if (prepares) return answer_prepared(way.back().entry.value_or(*gone->entry), cursor, last);
    const TrashRow entry = *std::exchange(gone->entry, std::nullopt);
    wire::RestoreT op = new_restore();
    add_entry(&op, entry, to.value_or(Place{entry.parent, entry.name}));
    carry_out(
        at, std::move(op), [=, this, self = shared_from_this()](const wire::MetaReplyT& reply) {
            const bool has_failed = reply.errc != 0 && !was_restored(entry.entry, entry.ino);
            if (has_failed && to && static_cast<Errc>(reply.errc) == Errc::exist) {
                return done(
                    api_error(Status(Errc::exist,
                                     fmt::format("restoring {}: the target '{}' exists; --to takes "
                                                 "a new path, including the name",
                                                 path,
                                                 to->name))));
            }
            if (has_failed) return done(refusal(reply, "restoring " + path));
            ++count;
            cursor = last = entry.entry;
            restore_way(way, std::nullopt);
        });
}

void Work::extend(Batch& batch, size_t most) const {
    StateMachine& state = at.leader.state;
    const std::vector<TrashRow> entries = state.trash_before(batch.cursor, kEntriesLookedAt);
    std::map<InodeId, bool> below;
    TrashFilter filter(state, scope, {top});
    for (const TrashRow& entry : entries) {
        batch.at_end =
            since != 0 ? entry.entry < since : entry.entry + kPauseWithinRemoval < batch.last;
        if (batch.at_end || batch.entries.size() == most) return;
        batch.cursor = entry.entry;
        if (!state.is_below(entry.parent, top, &below) || !filter.shows(entry)) continue;
        const bool has_place = batch.inodes.contains(entry.parent) ||
                               state.inode(entry.parent).value_or(wire::AttrT()).nlink != 0;
        if (!has_place || state.resolve(entry.parent, entry.name) ||
            !batch.names.emplace(entry.parent, entry.name).second) {
            ++batch.left_out;
            continue;
        }
        batch.inodes.insert(entry.ino);
        // A stream of temporary files must not join separate deletions into one.
        const auto born =
            static_cast<uint64_t>(state.any_inode(entry.ino).value_or(wire::AttrT()).btime_ns);
        if (batch.last == 0 ||
            (entry.entry < batch.last && entry.entry - born >= kPauseWithinRemoval))
            batch.last = entry.entry;
        batch.entries.push_back(entry);
    }
    batch.at_end = entries.size() < kEntriesLookedAt;
}

// As far as time allows, because each request costs a row of the audit log.
void Work::look_ahead() {
    extend(ahead, SIZE_MAX);
    last = ahead.last;
    const bool is_done = ahead.at_end || ahead.entries.size() >= kEntriesAhead;
    is_done ? answer(false) : go_on(&Work::look_ahead);
}

void Work::restore_below() {
    if (!S_ISDIR(at.leader.state.inode(top).value_or(wire::AttrT()).mode)) return answer(true);
    Batch batch{cursor, last};
    extend(batch, prepares ? 1 : kMaxTrashPerRequest);
    const bool at_end = batch.at_end;
    if (is_repeatable && !prepares && since == 0 && !at_end && batch.last != last) {
        ahead = std::move(batch);
        return look_ahead();
    }
    cursor = batch.cursor;
    last = batch.last;
    left_out += batch.left_out;
    if (prepares && !batch.entries.empty())
        return answer_prepared(batch.entries[0], last + 1, last);
    wire::RestoreT op = new_restore();
    for (const TrashRow& entry : batch.entries) add_entry(&op, entry, {entry.parent, entry.name});
    const size_t asked = op.entries.size();
    if (asked == 0) return at_end ? answer(true) : go_on(&Work::restore_below);
    carry_out(at, op, [=, this, self = shared_from_this()](const wire::MetaReplyT& reply) {
        if (is_failure(static_cast<Errc>(reply.errc)))
            return done(refusal(reply, "restoring " + path));
        const auto is_back = [this](const auto& one) {
            return was_restored(one->entry, InodeId{one->ino});
        };
        const uint64_t restored =
            reply.changes == asked
                ? asked
                : static_cast<uint64_t>(std::ranges::count_if(op.entries, is_back));
        count += restored;
        left_out += asked - restored;
        if (restored < asked && why.empty()) why = reply.text;
        at_end ? answer(true) : go_on(&Work::restore_below);
    });
}

void Work::purge() {
    const std::vector<TrashRow> entries = at.leader.state.trash_after(cursor, kPurgedPerCommand);
    if (entries.empty()) return answer(true);
    OldPaths paths(at.leader.state, scope);
    wire::PurgeT op;
    for (const TrashRow& entry : entries) {
        if (paths.is_at_or_below(entry, path)) op.entries.push_back(entry.entry);
    }
    cursor = entries.back().entry;
    if (op.entries.empty()) return go_on(&Work::purge);
    const Nanos next = at.leader.loop.now() + kPurgeEvery;
    carry_out(at, op, [=, this, self = shared_from_this()](const wire::MetaReplyT& reply) {
        if (reply.errc != 0) return done(refusal(reply, "purging " + path));
        count += reply.changes;
        if (reply.changes < op.entries.size()) cursor = op.entries[reply.changes] - 1;
        go_on(&Work::purge, next - at.leader.loop.now());
    });
}

// The place that `to` names.
Result<std::optional<Place>> new_place(StateMachine& state,
                                       const UserScope& scope,
                                       const ApiRequest& request) {
    if (request.arguments["to"].is_null()) return std::optional<Place>();
    LFS_ASSIGN(auto names, names_in(request, "to"));
    if (names.empty()) return Status(Errc::inval, "to must name something below the root");
    const std::string name = names.back();
    names.pop_back();
    LFS_ASSIGN(const InodeId dir,
               scope.user ? scope.find(state, names)
                          : inode_of(state, {"GET", "", {{"path", path_text(names)}}}));
    return std::optional(Place{dir, name});
}

// The newest entry of the inode at or below the path, and the removed directories above it.
std::vector<Step> way_to_version(StateMachine& state,
                                 const UserScope& scope,
                                 const std::vector<std::string>& names,
                                 InodeId ino) {
    std::vector<InodeId> named = inodes_on(way_to(state, scope, names));
    named.push_back(scope.root);
    TrashFilter filter(state, scope, named);
    OldPaths paths(state, scope);
    std::vector<Step> way;
    for (const TrashRow& entry : state.trash_entries_of(ino)) {
        if (way.empty() && filter.shows(entry) && paths.is_at_or_below(entry, scope.path(names)))
            way.push_back({ino, entry});
    }
    while (!way.empty() && way.size() < kMaxPathBytes) {
        const InodeId dir = way.back().entry->parent;
        const std::vector<TrashRow> removals = state.trash_entries_of(dir);
        if (removals.empty()) break;
        way.push_back({dir, removals.front()});
    }
    std::ranges::reverse(way);
    return way;
}

// The version that `trash list` shows with this inode number, whatever was removed there since.
void restore_version(Work& work,
                     const ApiRequest& request,
                     const std::vector<std::string>& names,
                     InodeId ino) {
    StateMachine& state = work.at.leader.state;
    const UserScope& scope = work.scope;
    const ApiDone& done = work.done;
    work.path = scope.path(names);
    if (std::map<InodeId, bool> known;
        work.cursor != kNewest && scope.owns(state, ino) && state.is_below(ino, scope.root, &known))
        return work.restore_way({{ino, {}}}, std::nullopt);
    const std::vector<Step> way = way_to_version(state, scope, names, ino);
    if (way.empty()) {
        return done(
            api_error(404,
                      "not_found",
                      fmt::format("the trash has no inode {} at or below {}", ino.value, work.path),
                      "lumeofs trash list"));
    }
    LFS_OR_ANSWER(const std::optional<Place> to, new_place(state, scope, request));
    OldPaths paths(state, scope);
    work.path = paths.of(*way.back().entry);
    const TrashRow& first = *way.front().entry;
    const bool has_directory = state.inode(first.parent).value_or(wire::AttrT()).nlink != 0;
    if (to || (has_directory && !state.resolve(first.parent, first.name)))
        return work.restore_way(way, to);
    done(api_error(409,
                   "conflict",
                   has_directory ? paths.of(first) + " exists"
                                 : "the directory of " + work.path + " was purged",
                   fmt::format("lumeofs trash restore {} --inode {} --to NEW_PATH",
                               shell_word(scope.path(names)),
                               ino.value)));
}

// The last removal at or below the path.
void restore_latest(const std::shared_ptr<Work>& work, const ApiRequest& given, bool is_repeat) {
    Office& at = work->at;
    const UserScope& scope = work->scope;
    const ApiDone& done = work->done;
    ApiRequest request = given;
    if (work->cursor != kNewest && !given.arguments["to"].is_null())
        request.arguments.set("path", given.arguments["to"]).set("to", Json());
    with_way(at, scope, request, done, [=, &at](const std::vector<std::string>& names) {
        StateMachine& state = at.leader.state;
        LFS_OR_ANSWER(const std::optional<Place> to, new_place(state, scope, request));
        std::vector<Step> way = way_to(state, scope, names);
        work->path = scope.path(names);
        // Its name is in use again, or a rename has replaced it.
        const auto older = names.empty() || way.back().entry
                               ? std::nullopt
                               : scope.last_trashed(state, way[way.size() - 2].ino, names.back());
        if (older && to) way.back() = {older->ino, older};
        if (const auto& found = way.back().entry;
            found && work->first_entry != 0 && found->entry != work->first_entry) {
            if (is_repeat) return work->answer(true);
            return done(api_error(409,
                                  "conflict",
                                  work->path + " was deleted or purged during the restore",
                                  "lumeofs trash list"));
        }
        const bool is_file = !S_ISDIR(state.any_inode(way.back().ino).value_or(wire::AttrT()).mode);
        const ApiAnswer in_use = api_error(
            409,
            "conflict",
            work->path + " exists, and " +
                (older ? "an earlier one is in the trash" : "none of that name is in the trash"),
            older ? fmt::format("lumeofs trash restore {0} --to {0}.old", shell_word(work->path))
                  : "");
        if (older && !to) work->otherwise = in_use;
        way.back().entry || is_repeat || (!to && !is_file) ? work->restore_way(way, to)
                                                           : done(in_use);
    });
}

}  // namespace

void list_trash(Office& at, const ApiRequest& request, const ApiDone& done) {
    list_trash_in(at, {}, request, done);
}

void restore_trash(Office& at, const ApiRequest& request, const ApiDone& done) {
    restore_trash_in(at, {}, request, done);
}

// The newest first.
void list_trash_in(Office& at,
                   const UserScope& scope,
                   const ApiRequest& given,
                   const ApiDone& done) {
    LFS_OR_ANSWER(const uint64_t limit, given.limit());
    LFS_OR_ANSWER(const uint64_t after, given.after());
    ApiRequest request = given;
    if (request.arguments["path"].is_null()) request.arguments.set("path", "/");
    with_way(at, scope, request, done, [=, &at](const std::vector<std::string>& names) {
        StateMachine& state = at.leader.state;
        const auto entries = state.trash_before(after != 0 ? after : kNewest, kEntriesLookedAt / 2);
        const std::string path = scope.path(names);
        OldPaths paths(state, scope);
        TrashFilter filter(state, scope, inodes_on(way_to(state, scope, names)));
        std::vector<Json> items;
        uint64_t next = 0;
        const Nanos offset = record::ClockOffset::load(at.leader.records()).offset;
        for (auto entry = entries.begin(); entry != entries.end() && items.size() < limit;
             ++entry) {
            next = entry->entry;
            if (!filter.shows(*entry) || !paths.is_at_or_below(*entry, path)) continue;
            const wire::AttrT attr = state.any_inode(entry->ino).value_or(wire::AttrT());
            const auto author = scope.user ? std::nullopt : state.trash_author(entry->entry);
            items.push_back(
                {{"inode", entry->ino.value},
                 {"path", paths.of(*entry) + (S_ISDIR(attr.mode) ? "/" : "")},
                 {"size", attr.size},
                 {"modified_at", date_text(FileTime(attr.mtime).ns())},
                 {"uid", scope.user ? Json() : Json(attr.uid)},
                 {"removed_at", date_text(static_cast<Nanos>(entry->entry))},
                 {"removed_by",
                  author ? author_json(at.leader, {at.leader, request}, *author) : Json()},
                 {"until_at", date_text(moved_time(entry->until, offset))}});
        }
        done(api_list(items, next != 0 && !state.trash_before(next, 1).empty() ? next : 0));
    });
}

void restore_trash_in(Office& at,
                      const UserScope& scope,
                      const ApiRequest& given,
                      const ApiDone& done) {
    const auto work = std::make_shared<Work>(at, done);
    work->scope = scope;
    work->cursor = kNewest;
    if (Status read = work->read_cursor(given); !read.is_ok()) return done(api_error(read));
    if (const Json since = given.arguments["since"]; !since.is_null() && work->since == 0) {
        LFS_OR_ANSWER(const Nanos span, parse_duration(since.text()));
        work->since = static_cast<uint64_t>(std::max<Nanos>(at.leader.cluster_time() - span, 1));
    }
    work->is_repeatable = given.arguments["prepare"].flag();
    work->prepares = work->is_repeatable && work->last == 0 && work->first_entry == 0;
    const bool is_repeat = work->was_restored(work->first_entry, work->first_inode);
    if (is_repeat) {
        work->count = 1;
        work->cursor = work->last = work->first_entry;
    }
    if (given.arguments["inode"].is_null()) return restore_latest(work, given, is_repeat);
    LFS_OR_ANSWER(const uint64_t ino, given.number("inode", 0, 1, INT64_MAX));
    LFS_OR_ANSWER(const auto names, names_in(given, "path"));
    after_logs(
        at, names, [=] { restore_version(*work, given, names, InodeId{ino}); }, scope.root);
}

void purge_trash(Office& at, const ApiRequest& request, const ApiDone& done) {
    const auto work = std::make_shared<Work>(at, done);
    if (Status read = work->read_cursor(request); !read.is_ok()) return done(api_error(read));
    const auto purge = [work](const std::vector<std::string>& names) {
        work->path = path_text(names);
        work->purge();
    };
    if (work->cursor == 0) return with_way(at, {}, request, done, purge);
    LFS_OR_ANSWER(const auto names, names_in(request, "path"));
    purge(names);
}

}  // namespace lumeofs::metad
