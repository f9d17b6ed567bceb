// SPDX-License-Identifier: Apache-2.0
#include "fuse/serving/control_routes.h"

#include "client/mount.h"
#include "common/admin/activity_rates.h"
#include "common/wire/codec.h"
#include "common/wire/method.h"

namespace lumeofs::fusefs {
namespace {

constexpr size_t kOperationsPerReply = 256;
constexpr Nanos kPathsPatience = kSecond;
constexpr Nanos kUserPatience = 30 * kSecond;

ApiAnswer no_leader_for_user() {
    return api_error(503, "unreachable", "the mount gets no answer from the cluster; try again");
}

// Returns a task that calls `then` with true, unless the deadline has called it with false.
Task with_deadline(Loop& loop, Nanos patience, std::function<void(bool in_time)> then) {
    const auto pending = std::make_shared<decltype(then)>(std::move(then));
    const auto end = [pending](bool in_time) {
        if (const auto call = std::exchange(*pending, nullptr)) call(in_time);
    };
    const auto timer = loop.after(patience, [end] { end(false); });
    return [=, &loop] {
        if (*pending) loop.cancel(timer);
        end(true);
    };
}

void send_user_request(client::MetaClient& meta,
                       const ControlRequest& request,
                       const ApiDone& done) {
    const ProcessFacts& user = request.user;
    wire::AdminRequestT message;
    message.method = "POST";
    message.path = "/login/user";
    message.arguments = Json{
        {"session", meta.session()},
        {"uid", user.uid},
        {"gid", user.gid},
        {"groups", std::vector<Json>(user.groups.begin(), user.groups.end())},
        {"directory", request.directory.value},
        {"route", request.route},
        {"arguments",
         request.arguments}}.compact();
    const auto answered = [done, path = message.path](const RpcReply& reply) {
        if (reply.status.code() == Errc::toobig) return done(api_error(reply.status));
        const auto head = wire::decode<wire::AdminReply>(reply.body);
        if (!reply.status.is_ok() || !head) return done(no_leader_for_user());
        const ApiAnswer answer{head->status, Json::parse(as_text(reply.payload.view()))};
        done(answer.error_code() == "no_leader" ? no_leader_for_user() : answer);
    };
    Connector* link = meta.leader_link();
    if (link == nullptr) return done(no_leader_for_user());
    link->call(static_cast<uint16_t>(Method::admin),
               wire::encode<wire::AdminRequest>(message),
               {},
               kUserPatience,
               answered);
}

}  // namespace

void show_activity(Loop& loop,
                   client::Vfs& vfs,
                   Activity& activity,
                   const ControlRequest& request,
                   const ApiDone& done) {
    LFS_OR_ANSWER(const std::string by, activity_kind({"GET", "", request.arguments}));
    const wire::ActivityT report = activity.report(request.user.uid);
    const auto items = std::make_shared<std::vector<Json>>();
    for (const auto& row : activity_rows(report, by))
        items->push_back(ActivityRates().add(*row, report.interval_ns).json(*row, by));
    const int pending = report.interval_ns == 0 ? 1 : 0;
    const Task answer = with_deadline(loop, kPathsPatience, [=](bool) {
        done({200,
              api_list(*items).json.merge(
                  {{"by", by}, {"reporting", 1 - pending}, {"pending", pending}})});
    });
    client::MetaClient& meta = vfs.parts().meta();
    if (by != "file" || items->empty() || !meta.ready() || !meta.responsive()) return answer();
    const auto left = std::make_shared<size_t>(items->size());
    for (size_t i = 0; i < items->size(); ++i) {
        wire::GetPathT op;
        op.ino = report.files[i]->ino;
        op.below = vfs.root().value;
        const auto found = [=](const client::MetaAnswer& path) {
            (*items)[i].set("path", Json::unless_empty(as_text(path.reply.data)));
            if (--*left == 0) answer();
        };
        meta.query({}, op, found, true);
    }
}

ApiAnswer read_operations(Loop& loop, Activity& activity, const ControlRequest& request) {
    const auto page = activity.read_log(request.handle, request.user.uid, kOperationsPerReply);
    if (!page) return api_error(409, "conflict", page.status().text());
    const Nanos wall_offset = loop.wall_now() - loop.now();
    std::vector<Json> items;
    for (const Operation& op : page->operations) items.push_back(op.json(wall_offset));
    return {200, {{"items", items}, {"dropped", page->dropped}, {"started", page->is_first}}};
}

void ask_leader_for_user(Loop& loop,
                         client::Vfs& vfs,
                         const ControlRequest& request,
                         const ApiDone& done) {
    if (vfs.is_snapshot_mount() || client::ViewNumbers::is_view(request.directory))
        return done(api_error(400, "bad_request", "this command does not work in a snapshot"));
    client::MetaClient& meta = vfs.parts().meta();
    if (!meta.ready()) return done(no_leader_for_user());
    const Task send = with_deadline(loop, kUserPatience, [=, &meta](bool in_time) {
        in_time ? send_user_request(meta, request, done) : done(no_leader_for_user());
    });
    if (!request.arguments["after"].is_null()) return send();
    // This query waits for the whole name log, which may hold the user's last `rm`.
    wire::GetPathT op;
    op.ino = op.below = request.directory.value;
    meta.query({}, op, [send](const client::MetaAnswer&) { send(); });
}

}  // namespace lumeofs::fusefs
