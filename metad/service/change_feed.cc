// SPDX-License-Identifier: Apache-2.0
#include "metad/service/change_feed.h"

#include <algorithm>
#include <memory>

#include "common/wire/id_map.h"
#include "metad/sessions/export_guard.h"

namespace lumeofs::metad {
namespace {

struct FeedRequest {
    SessionId session;
    wire::ReadChangesT op;
    Responder responder;
    Nanos deadline = 0;
    bool was_on = false;
};

// The log has names from all directories, whatever their permissions.
Result<ChangeQuery> feed_query(Leader& leader, const FeedRequest& request) {
    const LiveSession* session = leader.clients.sessions.active(request.session);
    if (!session) return Status(Errc::no_session, "the session was ended");
    const wire::ExportT* exported = session->exported.get();
    if (exported &&
        (exported->snapshot != 0 || (exported->ids && !wire::may_be(*exported->ids, 0, false))))
        return Status(Errc::perm, "the change log needs root access to the live tree");
    const InodeId root = exported ? InodeId{exported->root} : kRootInode;
    const InodeId below = request.op.below == 0 ? root : InodeId{request.op.below};
    if (below != root) LFS_TRY(ExportGuard(leader.clients, request.session).check_inside(below));
    return ChangeQuery{.root = root, .below = below};
}

std::unique_ptr<wire::ChangeRecordT> feed_record(const ChangeRow& row,
                                                 InodeId root,
                                                 bool wants_paths) {
    auto record = std::make_unique<wire::ChangeRecordT>();
    record->number = row.number;
    record->kind = row.kind;
    record->time_ns = row.time;
    record->session = row.author.session.value;
    record->ino = row.ino.value;
    record->type = static_cast<uint8_t>(row.type);
    record->replaced = row.replaced.value;
    record->replaced_type = static_cast<uint8_t>(row.replaced_type);
    record->exchange = row.is_exchange;
    const auto put = [&](const auto& place, uint64_t& parent, auto& name, auto& path) {
        if (!place || place->path.empty()) return;
        parent = (place->chain.empty() ? root : place->chain.back()).value;
        name = place->path.substr(place->path.rfind('/') + 1);
        if (wants_paths) path = place->path.substr(1);
    };
    put(row.place, record->parent, record->name, record->path);
    put(row.old_place, record->old_parent, record->old_name, record->old_path);
    return record;
}

void serve_feed(Leader& leader, const std::shared_ptr<FeedRequest>& request) {
    wire::ReadChangesT& op = request->op;
    const Result<ChangeQuery> scope = feed_query(leader, *request);
    if (!scope)
        return request->responder.reply_ok(error_reply(scope.code(), scope.status().text()));
    const Task again = leader.guarded([&leader, request] { serve_feed(leader, request); });
    ChangeQuery query = *scope;
    if (op.limit != 0) query.limit = std::min<size_t>(query.limit, op.limit);
    if (op.generation != 0 || op.after != 0) query.after = ChangeCursor{op.generation, op.after};
    ChangePage page{{}, leader.state.change_log_end(), true};
    if (!op.from_end &&
        !leader.state.try_read([&] { page = leader.state.read_changes(query); }, again))
        return;
    const bool is_on = leader.state.logs_changes();
    op.generation = page.next.generation;
    op.after = page.next.number;
    if (page.rows.empty() && page.is_at_end && !op.from_end && is_on == request->was_on &&
        leader.loop.now() < request->deadline && !leader.change_waits.is_full())
        return leader.change_waits.wait(request->deadline, again);

    wire::MetaReplyT reply;
    reply.change_page = std::make_unique<wire::ChangePageT>();
    wire::ChangePageT& out = *reply.change_page;
    for (const ChangeRow& row : page.rows)
        out.records.push_back(feed_record(row, query.below, op.wants_paths));
    out.generation = op.generation;
    out.after = op.after;
    out.at_end = page.is_at_end;
    out.is_off = !is_on;
    out.newest_ns = leader.state.change_log_head().newest_time;
    request->responder.reply_ok(encoded(reply));
}

}  // namespace

void feed_changes(Leader& leader,
                  SessionId session,
                  const wire::ReadChangesT& op,
                  const Responder& responder) {
    const Nanos wait = std::min(op.wait_ms * kMillisecond, ChangeWaits::kWaitMax);
    const auto request = std::make_shared<FeedRequest>(
        FeedRequest{session, op, responder, leader.loop.now() + wait});
    leader.consensus.read_barrier(leader.guarded([&leader, request](const Status& status) {
        if (!status.is_ok())
            return request->responder.reply_ok(error_reply(status.code(), status.text()));
        request->was_on = leader.state.logs_changes();
        serve_feed(leader, request);
    }));
}

}  // namespace lumeofs::metad
