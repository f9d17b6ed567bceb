// SPDX-License-Identifier: Apache-2.0
#include "fuse/serving/control_channel.h"

#include <cstring>

#include "client/mount.h"
#include "common/admin/mount_control.h"
#include "fuse/callers/mapped_user.h"
#include "fuse/serving/session.h"

namespace lumeofs::fusefs {
namespace {

constexpr size_t kConversationsPerUser = 16, kConversationsMax = 128;
constexpr uint64_t kItemsPerUserPage = 100;

// These are about processes, not files, so no ID mapping applies.
bool is_about_host(std::string_view route) {
    return route == "GET /activity" || route == "GET /operations" || route == "GET /mount";
}

}  // namespace

ControlChannel::ControlChannel(RealLoop& loop, client::Vfs& vfs) : loop_(loop), vfs_(vfs) {
    vfs_.parts().meta().report_activity = [this] { return activity_.report(0); };
}

ControlChannel::~ControlChannel() { vfs_.parts().meta().report_activity = nullptr; }

// Evicts the idle conversation that was used longest ago: the user's own, if the user has too many.
bool ControlChannel::make_room(uint32_t uid) {
    const auto is_own = [uid](const auto& one) { return one.second.uid == uid; };
    const bool has_many =
        static_cast<size_t>(std::ranges::count_if(conversations_, is_own)) >= kConversationsPerUser;
    if (!has_many && conversations_.size() < kConversationsMax) return true;
    const auto last_use = [&](const auto& one) {
        return one.second.waiting || (has_many && !is_own(one)) ? INT64_MAX : one.second.used_at;
    };
    const auto oldest = std::ranges::min_element(conversations_, {}, last_use);
    if (last_use(*oldest) == INT64_MAX) return false;
    conversations_.erase(oldest);
    return true;
}

void ControlChannel::receive(const RequestPtr& request,
                             InodeId directory,
                             client::HandleId handle,
                             View message) {
    ControlMessage given;
    if (message.size() != sizeof given) return request->error(Status(Errc::inval));
    std::memcpy(&given, message.data(), sizeof given);
    if (given.size > sizeof given.text) return request->error(Status(Errc::inval));
    const uint32_t uid = request->local_uid();
    const pid_t thread = request->caller().pid;
    if (!conversations_.contains(handle) && !make_room(uid))
        return request->error(Status(Errc::again));
    Conversation& talk = conversations_[handle];
    if (talk.waiting) return request->error(Status(Errc::again));
    if (!talk.directory || talk.uid != uid || talk.thread != thread)
        talk = {uid, thread, directory};
    talk.used_at = loop_.now();
    if (given.size == 0) return send_piece(talk, *request);

    talk.waiting = request;
    const Json body = Json::parse({given.text, given.size});
    const auto asked = std::make_shared<ControlRequest>(
        ControlRequest{{}, directory, handle, body["route"].text(), body["arguments"]});
    const auto mapping = std::make_shared<Status>();
    const Task identified = [this, asked, mapping, caller = request->caller(), uid] {
        if (!mapping->is_ok()) return answer(asked->handle, api_error(*mapping));
        if (caller.has_exact_ids) asked->user.uid = uid, asked->user.gid = caller.gid;
        if (caller.is_squashed) asked->user.groups.clear();
        run(*asked);
    };
    if (asked->route == "GET /operations" && request->caller().has_exact_ids) return identified();
    const bool may_be_mapped = !request->caller().has_exact_ids && !is_about_host(asked->route);
    const CallerDirectory opened{thread,
                                 body["descriptor"].number(),
                                 request->session().device(),
                                 vfs_.shown_number(directory).value};
    const Task identify = [=] {
        asked->user = process_facts(thread);
        if (may_be_mapped && asked->user.pid != 0)
            *mapping = map_through_mount(opened, &asked->user);
    };
    talk.lookup = threads_.start(identify, identified);
}

void ControlChannel::run(ControlRequest request) {
    Conversation& talk = conversations_.at(request.handle);
    const ApiDone done = lifetime_.guard(
        [this, handle = request.handle](const ApiAnswer& result) { answer(handle, result); });
    if (request.user.uid == wire::kUnknownUid)
        return done(api_error(403, "forbidden", "this mount cannot identify your process"));
    if (request.route == "GET /activity" || request.route == "GET /operations") {
        // A container that was given one directory must not watch the others.
        if (request.directory != vfs_.root())
            return done(api_error(
                403,
                "forbidden",
                "activity is shown only at the root of a mount, not at a bind mount of a part"));
        if (request.route == "GET /operations")
            return done(read_operations(loop_, activity_, request));
        return show_activity(loop_, vfs_, activity_, request, done);
    }
    if (request.route == "GET /mount")
        return done({200, {{"authenticated", vfs_.parts().meta().has_key()}}});
    if (!request.arguments.is_object())
        return done(api_error(400, "bad_request", "a request needs a route and arguments"));
    if (!request.route.starts_with("GET ") && !std::exchange(talk.may_write, false))
        return done(api_error(kWriteCheckNeeded, "forbidden", "the mount may be read-only"));
    if (const Json after = request.arguments["after"]; !after.is_null()) {
        if (talk.cursor.is_null() || after.number() != talk.page)
            return done(api_error(
                409, "conflict", "the mount has lost the position of this command; repeat it"));
        request.arguments.set("after", talk.cursor);
    }
    request.arguments.set("limit", kItemsPerUserPage);
    ask_leader_for_user(loop_, vfs_, request, done);
}

void ControlChannel::answer(client::HandleId handle, ApiAnswer result) {
    const auto found = conversations_.find(handle);
    if (found == conversations_.end() || !found->second.waiting) return;
    Conversation& talk = found->second;
    if (!result.json["next"].is_null()) {
        talk.cursor = result.json["next"].text();
        result.json.set("next", ++talk.page);
    }
    talk.reply = Json{{"status", result.status}, {"body", result.json}}.compact();
    send_piece(talk, *std::exchange(talk.waiting, nullptr));
}

void ControlChannel::send_piece(Conversation& talk, Request& request) {
    ControlMessage piece;
    piece.size = static_cast<uint32_t>(talk.reply.copy(piece.text, sizeof piece.text));
    talk.reply.erase(0, piece.size);
    piece.more = static_cast<uint32_t>(talk.reply.size());
    request.ioctl({reinterpret_cast<const uint8_t*>(&piece), sizeof piece});
}

void ControlChannel::write_checked(const Request& request, InodeId directory) {
    for (auto& [handle, talk] : conversations_) {
        if (talk.directory == directory && talk.thread == request.caller().pid &&
            talk.uid == request.local_uid())
            talk.may_write = true;
    }
}

void ControlChannel::closed(client::HandleId handle) {
    conversations_.erase(handle);
    activity_.close_log(handle);
}

}  // namespace lumeofs::fusefs
