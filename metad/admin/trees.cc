// SPDX-License-Identifier: Apache-2.0
// Trees: their sums, policies, quotas and snapshots.
#include <sys/stat.h>

#include "common/base/inode_flags.h"
#include "common/base/rule_values.h"
#include "common/base/words.h"
#include "metad/admin/paths.h"
#include "metad/admin/routes.h"
#include "metad/admin/tree_orders.h"
#include "metad/service/repair/planner.h"

namespace lumeofs::metad {
namespace {

// An xattr `lumeofs.*` and its new value; null: it is removed.
using Settings = std::vector<std::pair<std::string_view, Json>>;

// One after the other. To remove what is not set is no error.
void set_rules(Office& at,
               InodeId ino,
               const std::string& path,
               Settings left,
               const ApiDone& done,
               const Task& then) {
    if (left.empty()) return then();
    for (const auto& later : left) {  // a mistyped value must not leave the others half set
        const auto valid = canonical_rule_value(later.first, later.second.text());
        if (!later.second.is_null() && !valid) return done(api_error(valid.status()));
    }
    const auto [name, value] = left.back();
    left.pop_back();
    const auto changed = [=, &at](const wire::MetaReplyT& reply) {
        const auto code = static_cast<Errc>(reply.errc);
        if (code != Errc::ok && code != Errc::nodata) return done(refusal(reply, path));
        set_rules(at, ino, path, left, done, then);
    };
    if (value.is_null()) {
        wire::RemoveXattrT op;
        op.ino = ino.value;
        op.name = name;
        return carry_out(at, op, changed);
    }
    LFS_OR_ANSWER(const std::string text, canonical_rule_value(name, value.text()));
    wire::SetXattrT op;
    op.ino = ino.value;
    op.name = name;
    op.value.assign(text.begin(), text.end());
    carry_out(at, op, changed);
}

bool is_directory(Office& at, InodeId ino) {
    return S_ISDIR(at.leader.state.inode(ino).value_or(wire::AttrT()).mode);
}

Json policy_json(Office& at, InodeId ino, const std::string& path) {
    const Policy policy = at.leader.state.policy_of(ino);
    std::vector<Json> waiting;
    for (const auto& [what, chunks] : at.parts.planner.waiting()) {
        if (policy.is_coded()) waiting.push_back({{"chunks", chunks}, {"for", what}});
    }
    return {{"path", path},
            {"policy", policy.text()},
            {"inherited", !at.leader.state.rule(ino).policy},
            {"cold_seconds", policy.is_coded() ? Json(policy.cold / kSecond) : Json()},
            {"waiting", waiting}};
}

std::string quota_state(const RuleRow& rule, const Sums& used, Nanos now) {
    if (used.bytes >= rule.limit(rule.bytes, now) || used.inodes() >= rule.limit(rule.inodes, now))
        return "full";
    Nanos since = INT64_MAX;
    for (const Quota& quota : {rule.bytes, rule.inodes}) {
        if (quota.since != 0) since = std::min(since, quota.since);
    }
    if (since == INT64_MAX) return "ok";
    return "soft, " + time_text(since + rule.grace.value_or(RuleRow::kUsualGrace) - now) + " left";
}

Json quota_json(Office& at, const RuleRow& rule, const std::string& path) {
    const auto unless_zero = [](uint64_t limit) { return limit == 0 ? Json() : Json(limit); };
    const Sums used = at.leader.state.sums_below(rule.ino);
    return {{"path", path},
            {"used_bytes", used.bytes},
            {"soft_bytes", unless_zero(rule.bytes.soft)},
            {"limit_bytes", unless_zero(rule.bytes.hard)},
            {"used_inodes", used.inodes()},
            {"soft_inodes", unless_zero(rule.inodes.soft)},
            {"limit_inodes", unless_zero(rule.inodes.hard)},
            {"grace_seconds", rule.grace.value_or(RuleRow::kUsualGrace) / kSecond},
            {"state", quota_state(rule, used, at.leader.cluster_time())}};
}

Json snapshot_json(const SnapshotRow& row, const std::string& path) {
    return {{"id", row.id},
            {"name", row.name},
            {"path", path},
            {"created_at", date_text(row.created)},
            {"files", row.sums.files},
            {"dirs", row.sums.dirs},
            {"bytes", row.sums.bytes},
            {"own_bytes", row.holds}};
}

// A list of all, or of the one path that is given. Its paths may take so many rows.
constexpr uint32_t kRowsForPaths = 20'000;
void for_all_or_one(Office& at, const ApiRequest& request, const ApiDone& done, const Found& then) {
    request.arguments["path"].is_null() ? then({}, "") : with_path(at, request, done, then);
}

// `op` gets the directory and the name.
template <typename Op>
void change_snapshot(
    Office& at, const ApiRequest& request, const ApiDone& done, Op op, const char* did) {
    op.name = request.arguments["name"].text();
    const auto is_name = [](const std::string& name) {
        return !name.empty() && name != "." && name != ".." && name.find('/') == std::string::npos;
    };
    const Json to = request.arguments["to"];
    if (!is_name(op.name) || (!to.is_null() && !is_name(to.text())))
        return done(api_error(Status(Errc::inval, "a snapshot needs a name, without a slash")));
    with_path(at, request, done, [=, &at](InodeId dir, const std::string& path) mutable {
        op.dir = dir.value;
        const std::string what = fmt::format("snapshot '{}' of {}", op.name, path);
        carry_out(at, op, [=, &at](const wire::MetaReplyT& reply) {
            if (reply.errc != 0)
                return done(refusal(reply, to.is_null() ? what : what + " to '" + to.text() + "'"));
            Json out = {{"message", what + " is " + did}};
            for (const SnapshotRow& made : at.leader.state.snapshots(reply.changes - 1, 1))
                out.merge(snapshot_json(made, path));
            done({200, out});
        });
    });
}

}  // namespace

void show_sums(Office& at, const ApiRequest& request, const ApiDone& done) {
    with_path(at, request, done, [=, &at](InodeId ino, const std::string& path) {
        if (!is_directory(at, ino))
            return done(api_error(Status(Errc::inval, path + " is not a directory")));
        const Sums sums = at.leader.state.sums_below(ino);
        done({200,
              {{"path", path}, {"files", sums.files}, {"dirs", sums.dirs}, {"bytes", sums.bytes}}});
    });
}

void show_or_set_policy(Office& at, const ApiRequest& request, const ApiDone& done) {
    Settings settings;
    if (request.method == "PUT") settings = {{kPolicyName, request.arguments["policy"].text()}};
    if (request.method == "DELETE") settings = {{kPolicyName, Json()}};
    with_path(at, request, done, [=, &at](InodeId ino, const std::string& path) {
        set_rules(at, ino, path, settings, done, [=, &at] {
            done({200, policy_json(at, ino, path)});
        });
    });
}

// With a path: the quotas that hold there.
void list_quotas(Office& at, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(const uint64_t limit, request.limit());
    LFS_OR_ANSWER(const uint64_t after, request.after());
    for_all_or_one(at, request, done, [=, &at](InodeId ino, const std::string&) {
        StateMachine& state = at.leader.state;
        const std::vector<RuleRow> rules =
            ino ? state.quotas_over(state.directory_of(ino))
                : state.quotas(InodeId{after}, static_cast<uint32_t>(limit));
        Paths paths(state, kRowsForPaths);
        std::vector<Json> items;
        for (const RuleRow& rule : rules) {
            if (state.inode(rule.ino))
                items.push_back(quota_json(at, rule, paths.called(rule.ino)));
        }
        done(api_list(items, !ino && rules.size() == limit ? rules.back().ino.value : 0));
    });
}

void set_quota(Office& at, const ApiRequest& request, const ApiDone& done) {
    Settings settings;
    for (const auto& [name, key] : {std::pair{kQuotaGraceName, "grace"},
                                    {kQuotaInodesName, "limit_inodes"},
                                    {kQuotaBytesName, "limit_bytes"}}) {
        if (request.method == "DELETE" || !request.arguments[key].is_null())
            settings.emplace_back(name, request.arguments[key]);
    }
    if (settings.empty())
        return done(
            api_error(Status(Errc::inval, "give a byte limit, an inode limit or a grace period")));
    with_path(at, request, done, [=, &at](InodeId ino, const std::string& path) {
        set_rules(at, ino, path, settings, done, [=, &at] {
            done({200, quota_json(at, at.leader.state.rule(ino), path)});
        });
    });
}

void show_or_set_trash_time(Office& at, const ApiRequest& request, const ApiDone& done) {
    Settings settings;
    const Json keep = request.arguments["keep"];
    if (request.is_order())
        settings = {{kTrashName, keep.text() == "inherit" ? Json() : keep.text()}};
    with_path(at, request, done, [=, &at](InodeId ino, const std::string& path) {
        set_rules(at, ino, path, settings, done, [=, &at] {
            const Nanos kept =
                at.leader.state.trash_time_of(ino).value_or(at.leader.settings.trash);
            done({200,
                  {{"path", path},
                   {"keep_seconds", kept / kSecond},
                   {"inherited", !at.leader.state.rule(ino).trash}}});
        });
    });
}

void list_snapshots(Office& at, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(const uint64_t limit, request.limit());
    LFS_OR_ANSWER(const uint64_t after, request.after());
    for_all_or_one(at, request, done, [=, &at](InodeId ino, const std::string&) {
        const auto rows = at.leader.state.snapshots(after, static_cast<uint32_t>(limit), ino);
        Paths paths(at.leader.state, kRowsForPaths);
        std::vector<Json> items;
        for (const SnapshotRow& row : rows)
            items.push_back(snapshot_json(row, paths.called(row.root)));
        done(api_list(items, rows.size() == limit ? rows.back().id : 0));
    });
}

void make_snapshot(Office& at, const ApiRequest& request, const ApiDone& done) {
    change_snapshot(at, request, done, wire::MakeSnapshotT(), "taken");
}

void remove_snapshot(Office& at, const ApiRequest& request, const ApiDone& done) {
    change_snapshot(at, request, done, wire::RemoveSnapshotT(), "deleted");
}

void rename_snapshot(Office& at, const ApiRequest& request, const ApiDone& done) {
    wire::RenameSnapshotT op;
    op.new_name = request.arguments["to"].text();
    change_snapshot(at, request, done, op, "renamed");
}

}  // namespace lumeofs::metad
