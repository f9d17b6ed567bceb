// SPDX-License-Identifier: Apache-2.0
// POST /login/user: a mount asks for one of its users, who has no key. The mount names the user as
// it does for a file operation, and the request is held to its session's export in the same way.
#include "common/base/log.h"
#include "common/base/text.h"
#include "metad/admin/health/quota_states.h"
#include "metad/admin/routes.h"
#include "metad/admin/routes/tree_orders.h"
#include "metad/admin/routes/user_scope.h"
#include "metad/jobs/base/paths.h"
#include "metad/sessions/export_guard.h"

namespace lumeofs::metad {
namespace {

SessionId session_in(const ApiRequest& request) {
    return SessionId{request.arguments["session"].number()};
}

Result<wire::CallerT> user_in(const ApiRequest& request) {
    LFS_ASSIGN(const uint64_t uid, request.number("uid", UINT32_MAX, 0, UINT32_MAX));
    LFS_ASSIGN(const uint64_t gid, request.number("gid", UINT32_MAX, 0, UINT32_MAX));
    wire::CallerT user;
    user.uid = static_cast<uint32_t>(uid);
    user.gid = static_cast<uint32_t>(gid);
    user.check = true;
    for (const Json& group : request.arguments["groups"].items())
        user.groups.push_back(static_cast<uint32_t>(group.number()));
    return user;
}

Result<UserScope> scope_of(Leader& leader,
                           const ApiRequest& request,
                           const wire::CallerT& user,
                           bool changes) {
    const LiveSession* session = leader.clients.sessions.active(session_in(request));
    if (!session || !session->attached || !session->peer ||
        session->peer->address() != request.address ||
        session->credential != request.from.login.credential)
        return Status(Errc::unavailable, "the mount is not attached to this leader; try again");
    if (!leader.passes.may_work(session->credential, 1))
        return Status(Errc::unavailable, Passes::kOverLimit);
    ExportGuard guard(leader.clients, session->id);
    UserScope scope{InodeId{request.arguments["directory"].number()}};
    if (!leader.state.inode(scope.root) || !guard.check_inside(scope.root).is_ok())
        return Status(Errc::noent, "the directory was removed, or moved out of the export");
    if (changes && session->exported && session->exported->read_only)
        return Status(Errc::acces, "the export is read-only");
    wire::QueryT mapped;
    mapped.caller = std::make_unique<wire::CallerT>(user);
    guard.take_in(&mapped);
    scope.user = *mapped.caller;
    scope.shown_root = request.arguments["arguments"]["root"].text().substr(0, kMaxPathBytes);
    if (scope.shown_root.ends_with('/')) scope.shown_root.pop_back();
    return scope;
}

// A quota above the scope counts the files of strangers, so only its state is shown.
Result<std::vector<Json>> directory_quotas(Leader& leader,
                                           const UserScope& scope,
                                           const std::vector<std::string>& names) {
    StateMachine& state = leader.state;
    LFS_TRY(scope.find(state, names));
    std::map<InodeId, size_t> depths{{scope.root, 0}};
    InodeId dir = scope.root;
    for (const std::string& name : names) {
        const InodeId next = state.resolve(dir, name).value_or(InodeId{});
        if (state.directory_of(next) != next) break;
        dir = next;
        depths.emplace(dir, depths.size());
    }
    if (!scope.may(state, dir, kMayExecute))
        return Status(Errc::acces, scope.path(names) + ": permission denied");
    std::vector<Json> items;
    for (const RuleRow& rule : state.quotas_over(dir)) {
        std::vector<std::string> way = names;
        const auto depth = depths.find(rule.ino);
        if (depth != depths.end()) way.resize(depth->second);
        const Json quota = quota_json(leader, rule.ino, {{"path", scope.path(way)}});
        items.push_back(depth != depths.end()
                            ? quota
                            : Json{{"path", "(above the mount)"}, {"state", quota["state"]}});
    }
    return items;
}

// Under the IDs of the user's host. A group is shown only if it has a quota, and so is the user
// where the usage would count files outside the export.
std::vector<Json> owner_quotas(Leader& leader,
                               SessionId session,
                               const wire::CallerT& in_cluster,
                               const wire::CallerT& on_host) {
    std::vector<Json> items;
    if (leader.state.accounting() == Accounting::off) return items;
    const InodeId own = Owner{Owner::Kind::user, in_cluster.uid}.account();
    if (leader.state.rule(own).has_quota() ||
        ExportGuard(leader.clients, session).check_inside(kRootInode).is_ok())
        items.push_back(owner_quota_json(leader, own).set("id", on_host.uid));
    std::map<uint32_t, uint32_t> groups{{in_cluster.gid, on_host.gid}};
    for (size_t i = 0; i < on_host.groups.size(); ++i)
        groups.emplace(in_cluster.groups[i], on_host.groups[i]);
    for (const auto& [gid, shown] : groups) {
        const InodeId account = Owner{Owner::Kind::group, gid}.account();
        if (leader.state.rule(account).has_quota())
            items.push_back(owner_quota_json(leader, account).set("id", shown));
    }
    return items;
}

// Not in the audit table: it is bounded, so a user could push the administrators' commands out.
ApiDone with_restore_log(Office& at,
                         const UserScope& scope,
                         const ApiRequest& outer,
                         const ApiDone& done) {
    const Json given = outer.arguments["arguments"];
    const auto word = [](const std::string& path) { return shell_word(excerpt(path, 200)); };
    const std::string what =
        fmt::format("uid {} with {} from {}: {}{} below {}",
                    scope.user ? scope.user->uid : 0,
                    outer.caller,
                    outer.address,
                    word(given["path"].text()),
                    given["to"].is_null() ? "" : " to " + word(given["to"].text()),
                    word(Paths(at.leader.state).called(scope.root)));
    return [what, done](const ApiAnswer& answer) {
        // A failed request may have restored a part.
        if (const uint64_t count = answer.json["done"].number(); count > 0 || !answer.is_ok()) {
            LFS_LOG(info,
                    "USER_RESTORE: {}: {}",
                    what,
                    answer.is_ok() ? fmt::format("{} restored", count) : answer.error_code());
        }
        done(answer);
    };
}

}  // namespace

void answer_user(Office& at, const ApiRequest& outer, const ApiDone& done) {
    const std::string route = outer.arguments["route"].text();
    const bool restores = route == "POST /trash/restore" || route == "POST /trash/restore/inode";
    LFS_OR_ANSWER(const wire::CallerT user, user_in(outer));
    LFS_OR_ANSWER(const UserScope scope, scope_of(at.leader, outer, user, restores));
    const ApiRequest request{restores ? "POST" : "GET", "", outer.arguments["arguments"]};
    if (route == "GET /trash") return list_trash_in(at, scope, request, done);
    if (route == "GET /dirstat") return show_sums_in(at, scope, request, done);
    if (route == "GET /dirstat/largest") return find_largest_in(at, scope, request, done);
    if (route == "GET /snapshots/versions") return list_versions_in(at, scope, request, done);
    if (route == "GET /policy") return show_policy_in(at, scope, request, done);
    if (route == "GET /file") return show_file_in(at, scope, request, done);
    if (restores)
        return restore_trash_in(at, scope, request, with_restore_log(at, scope, outer, done));
    if (route != "GET /quotas")
        return done(api_error(403, "forbidden", "this request needs an administrator's key"));
    LFS_OR_ANSWER(const auto names, names_in(request, "path"));
    LFS_OR_ANSWER(const auto items, directory_quotas(at.leader, scope, names));
    done({200,
          api_list(items).json.set(
              "owners",
              owner_quotas(at.leader, session_in(outer), scope.user.value_or(user), user))});
}

}  // namespace lumeofs::metad
