// SPDX-License-Identifier: Apache-2.0
// Trees: their sums, policies, quotas and trash times.
#include <sys/stat.h>

#include "common/base/inode_flags.h"
#include "common/base/rule_values.h"
#include "common/base/words.h"
#include "metad/admin/health/quota_states.h"
#include "metad/admin/health/storage_classes.h"
#include "metad/admin/routes.h"
#include "metad/admin/routes/small_files.h"
#include "metad/admin/routes/tree_orders.h"
#include "metad/admin/routes/user_scope.h"
#include "metad/chunks/repair/planner.h"
#include "metad/jobs/base/paths.h"

namespace lumeofs::metad {
namespace {

// An xattr `lumeofs.*` and its new value; null: it is removed.
using Settings = std::vector<std::pair<std::string, Json>>;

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

// Such a policy is accepted, since more servers may be about to join.
std::string policy_remark(const Leader& leader, const Policy& policy) {
    const auto servers = static_cast<uint64_t>(std::ranges::count_if(
        leader.chunkds.nodes,
        [&leader](const auto& node) { return !leader.is_removed(node.first); }));
    if (!policy.is_coded() || policy.k + policy.m <= servers) return "";
    return fmt::format(
        "ec:{}+{} needs {} chunk servers, and the cluster has {}: the data stays replicated until "
        "more join",
        policy.k,
        policy.m,
        policy.k + policy.m,
        servers);
}

// How far the cluster has carried a policy out, over the files of all users.
Json policy_progress(Office& at, const Policy& policy) {
    std::vector<Json> waiting;
    for (const auto& [what, chunks] : at.parts.planner.waiting()) {
        if (policy.is_coded() || (policy.has_cold_stage() && what == Planner::kCold))
            waiting.push_back({{"chunks", chunks}, {"for", what}});
    }
    for (const auto& [wanted, chunks] : at.leader.chunkds.class_moves.waiting) {
        if (wanted != policy.hot_class && wanted != policy.cold_class) continue;
        waiting.push_back({{"chunks", chunks}, {"for", "space in the class " + wanted.text()}});
    }
    Facts facts;
    gather_classes(at.parts, &facts);
    return {{"moves", facts.policy_moves.json()},
            {"remark", Json::unless_empty(policy_remark(at.leader, policy))},
            {"waiting", waiting}};
}

Json policy_json(Office& at, const UserScope& scope, InodeId ino, const std::string& path) {
    const Policy policy = at.leader.state.policy_of(ino);
    Json all = {{"path", path},
                {"class", Json::unless_empty(policy.hot_class.text())},
                {"cold_class", Json::unless_empty(policy.cold_class.text())},
                {"policy", policy.text()},
                {"inherited", !at.leader.state.rule(ino).policy},
                {"cold_seconds", policy.has_cold_stage() ? Json(policy.cold / kSecond) : Json()},
                {"too_small", Json()}};
    if (!scope.user) all.merge(policy_progress(at, policy));
    return all;
}

// `prefix`: of the xattrs that hold the limits.
Result<Settings> quota_settings(const ApiRequest& request, std::string_view prefix) {
    Settings settings;
    for (const auto& [field, key] :
         {std::pair{"grace", "grace"}, {"inodes", "limit_inodes"}, {"bytes", "limit_bytes"}}) {
        if (request.method == "DELETE" || !request.arguments[key].is_null())
            settings.emplace_back(std::string(prefix) + field, request.arguments[key]);
    }
    if (!settings.empty()) return settings;
    return Status(Errc::inval, "give a byte limit, an inode limit or a grace period");
}

// The accounts of the arguments `uid` and `gid`, each a number or "default".
Result<std::vector<InodeId>> named_owners(const ApiRequest& request) {
    std::vector<InodeId> accounts;
    for (const Owner::Kind kind : {Owner::Kind::user, Owner::Kind::group}) {
        const char* key = kind == Owner::Kind::user ? "uid" : "gid";
        if (request.arguments[key].is_null()) continue;
        if (request.arguments[key].text() == "default") {
            accounts.push_back(default_account(kind));
            continue;
        }
        LFS_ASSIGN(const uint64_t id, request.number(key, 0, 0, UINT32_MAX - 1));
        accounts.push_back(Owner{kind, static_cast<uint32_t>(id)}.account());
    }
    return accounts;
}

// One page of the inodes with a rule of one kind. Those in the trash are left out.
ApiAnswer rule_list(Office& at,
                    const std::vector<RuleRow>& rules,
                    uint64_t limit,
                    const std::function<Json(const RuleRow&)>& fields) {
    Paths paths(at.leader.state, kRowsForPaths);
    std::vector<Json> items;
    for (const RuleRow& rule : rules) {
        if (at.leader.state.inode(rule.ino).value_or(wire::AttrT()).nlink != 0)
            items.push_back(Json{{"path", paths.called(rule.ino)}}.merge(fields(rule)));
    }
    return api_list(items, rules.size() == limit ? rules.back().ino.value : 0);
}

}  // namespace

void show_sums(Office& at, const ApiRequest& request, const ApiDone& done) {
    show_sums_in(at, {}, request, done);
}

void show_sums_in(Office& at,
                  const UserScope& scope,
                  const ApiRequest& request,
                  const ApiDone& done) {
    with_directory_in(at, scope, request, done, [=, &at](InodeId dir, const std::string& path) {
        done({200, sums_json(path, at.leader.state.sums_below(dir))});
    });
}

void list_policies(Office& at, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(const uint64_t limit, request.limit());
    LFS_OR_ANSWER(const uint64_t after, request.after());
    const auto rules = at.leader.state.policies(InodeId{after}, static_cast<uint32_t>(limit));
    ApiAnswer list = rule_list(at, rules, limit, [&at](const RuleRow& rule) {
        const Policy policy = at.leader.state.policy_of(rule.ino);
        return Json{{"policy", policy.text()},
                    {"remark", Json::unless_empty(policy_remark(at.leader, policy))}};
    });
    list.json.set("default", at.leader.state.policy_of({}).text());
    done(list);
}

void list_trash_times(Office& at, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(const uint64_t limit, request.limit());
    LFS_OR_ANSWER(const uint64_t after, request.after());
    const auto rules = at.leader.state.trash_times(InodeId{after}, static_cast<uint32_t>(limit));
    ApiAnswer list = rule_list(at, rules, limit, [](const RuleRow& rule) {
        return Json{{"keep_seconds", rule.trash.value_or(0) / kSecond}, {"inherited", false}};
    });
    list.json.set("default_seconds", at.leader.config().duration(setting::kTrashDays) / kSecond);
    done(list);
}

void show_or_set_policy(Office& at, const ApiRequest& request, const ApiDone& done) {
    if (request.method == "GET") return show_policy_in(at, {}, request, done);
    const Json value = request.method == "PUT" ? Json(request.arguments["policy"].text()) : Json();
    const Settings settings = {{std::string(kPolicyName), value}};
    with_path(at, request, done, [=, &at](InodeId ino, const std::string& path) {
        set_rules(at, ino, path, settings, done, [=, &at] {
            done({200, policy_json(at, {}, ino, path)});
        });
    });
}

void show_policy_in(Office& at,
                    const UserScope& scope,
                    const ApiRequest& request,
                    const ApiDone& done) {
    with_path_in(at, scope, request, done, [=, &at](InodeId ino, const std::string& path) {
        const Json policy = policy_json(at, scope, ino, path);
        if (!at.leader.state.policy_of(ino).is_coded()) return done({200, policy});
        count_small_files(at.leader, scope, ino, [=](const Json& small) {
            done({200, Json(policy).set("too_small", small)});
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
        Paths paths(state, kRowsForPaths, request.root);
        std::map<InodeId, bool> inside;
        std::vector<Json> items;
        for (const RuleRow& rule : rules) {
            if (state.inode(rule.ino) && state.is_below(rule.ino, request.root, &inside))
                items.push_back(
                    quota_json(at.leader, rule.ino, {{"path", paths.called(rule.ino)}}));
        }
        done(api_list(items, !ino && rules.size() == limit ? rules.back().ino.value : 0));
    });
}

void set_quota(Office& at, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(const Settings settings, quota_settings(request, kQuotaPrefix));
    with_path(at, request, done, [=, &at](InodeId ino, const std::string& path) {
        set_rules(at, ino, path, settings, done, [=, &at] {
            done({200, quota_json(at.leader, ino, {{"path", path}})});
        });
    });
}

// With a path: the user and the group of that inode.
void list_owner_quotas(Office& at, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(const uint64_t limit, request.limit());
    LFS_OR_ANSWER(const uint64_t after, request.after());
    LFS_OR_ANSWER(const std::vector<InodeId> named, named_owners(request));
    const bool only_limited = request.arguments["limited"].flag();
    for_all_or_one(at, request, done, [=, &at](InodeId ino, const std::string&) {
        StateMachine& state = at.leader.state;
        std::vector<InodeId> accounts = named;
        if (const auto attr = ino ? state.inode(ino) : std::nullopt)
            std::ranges::copy(Owner::accounts(attr->uid, attr->gid), std::back_inserter(accounts));
        const bool lists_all = accounts.empty();
        if (lists_all) {
            accounts = state.owner_accounts(
                InodeId{kBeforeOwners.value + after}, static_cast<uint32_t>(limit), only_limited);
        }
        std::vector<Json> items;
        for (const InodeId account : accounts) {
            const bool is_known = lists_all ? state.sums_below(account) != Sums()
                                            : state.accounting() != Accounting::off;
            if (state.rule(account).has_quota() || (is_known && !only_limited))
                items.push_back(owner_quota_json(at.leader, account));
        }
        const bool has_more = lists_all && accounts.size() == limit;
        ApiAnswer list =
            api_list(items, has_more ? accounts.back().value - kBeforeOwners.value : 0);
        list.json.set("accounting", accounting_text(state.accounting()));
        done(list);
    });
}

void set_owner_quota(Office& at, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(const std::vector<InodeId> named, named_owners(request));
    if (named.size() != 1)
        return done(api_error(Status(Errc::inval, "give either one user or one group")));
    const Owner owner = Owner::of(named.front());
    const bool is_default = is_default_account(named.front());
    const std::string id = is_default ? "default" : std::to_string(owner.id);
    const std::string prefix = fmt::format("{}{}.{}.", kQuotaPrefix, owner.kind_text(), id);
    LFS_OR_ANSWER(const Settings settings, quota_settings(request, prefix));
    set_rules(
        at, kRootInode, fmt::format("{} {}", owner.kind_text(), id), settings, done, [=, &at] {
            done({200, owner_quota_json(at.leader, named.front())});
        });
}

void start_owner_count(Office& at, const ApiRequest& /*request*/, const ApiDone& done) {
    const Settings settings = {{std::string(kAccountingName), "on"}};
    set_rules(at, kRootInode, "/", settings, done, [=, &at] {
        done({200, {{"accounting", accounting_text(at.leader.state.accounting())}}});
    });
}

void show_or_set_trash_time(Office& at, const ApiRequest& request, const ApiDone& done) {
    Settings settings;
    const Json keep = request.arguments["keep"];
    if (request.is_order())
        settings = {{std::string(kTrashName), keep.text() == "inherit" ? Json() : keep.text()}};
    with_path(at, request, done, [=, &at](InodeId ino, const std::string& path) {
        set_rules(at, ino, path, settings, done, [=, &at] {
            const Nanos kept = at.leader.state.trash_time_of(ino).value_or(
                at.leader.config().duration(setting::kTrashDays));
            done({200,
                  {{"path", path},
                   {"keep_seconds", kept / kSecond},
                   {"inherited", !at.leader.state.rule(ino).trash}}});
        });
    });
}

}  // namespace lumeofs::metad
