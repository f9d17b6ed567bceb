// SPDX-License-Identifier: Apache-2.0
#include "metad/service/query_service.h"

#include <sys/stat.h>

#include <algorithm>

#include "common/base/inode_flags.h"
#include "common/wire/bounds.h"
#include "common/wire/codec.h"
#include "common/wire/footprint.h"
#include "common/wire/views.h"
#include "metad/chunks/state/cluster_space.h"
#include "metad/leader/addresses.h"
#include "metad/service/mirror_service.h"
#include "metad/sessions/export_guard.h"
#include "metad/sessions/page_recall.h"
#include "metad/sessions/preload.h"

namespace lumeofs::metad {
namespace {

// A growth of the root announces a reservation. Like a write, it waits for deletions in progress.
bool needs_freed_space(const wire::StatFsT& op, const wire::StatFsInfoT& room) {
    return op.ino == kRootInode.value && op.growth > room.free_bytes + room.trash_bytes &&
           op.growth <= room.total_bytes;
}

}  // namespace

struct QueryService::Asked {
    wire::QueryT query;
    Responder responder;
    Trace trace;
    std::set<InodeId> flushed = {};  // directories whose writers have sent their logs for it
    bool overtaken = false;          // its name changed during a wait, and could do so for ever
    bool readers_recalled = false;
    std::optional<SpacePressure::Freeing> freeing = {};
    // The state's answer, valid only within the call of query() that has read it.
    std::optional<wire::MetaReplyT> rows = {};
    std::vector<InodeId> covering = {};  // the answer in a view; valid as long as `rows`

    wire::MetaReplyT take_rows(StateMachine& state) {
        return rows ? *std::exchange(rows, std::nullopt) : state.query(query);
    }
};

// The inodes of the path. A missing name ends the list with inode 0.
static std::vector<InodeId> inodes_along(StateMachine& state, const wire::FindPathT& op) {
    std::vector<InodeId> inodes{InodeId{op.dir}};
    for (size_t start = 0; start <= op.path.size() && inodes.back();) {
        const std::string name = op.path.substr(start, op.path.find('/', start) - start);
        inodes.push_back(state.resolve(inodes.back(), name).value_or(InodeId{}));
        start += name.size() + 1;
    }
    return inodes;
}

void QueryService::handle(const RpcPeer& peer, const RpcRequest& request) {
    auto message = wire::decode<wire::Query>(request.body);
    if (!message) {
        request.responder.reply_ok(error_reply(Errc::protocol, message.status().text()));
        return;
    }
    LiveSession* session = sessions_.asker_of(peer, SessionId{message->session}, request.responder);
    if (!session) return;
    const auto* layout = message->op.AsGetLayout();
    const size_t count = 1 + (layout ? layout->more.size() : 0);
    if (count > 1 + kMaxOpensPerBatch)
        return request.responder.reply_ok(error_reply(Errc::toobig, "too many files at once"));
    if (!leader_.passes.may_work(session->credential, count))
        return request.responder.reply_ok(error_reply(Errc::busy, Passes::kOverLimit));
    if (const auto* changes = message->op.AsReadChanges())  // its wait is no latency to trace
        return feed_changes(leader_, session->id, *changes, request.responder);
    ExportGuard(leader_.clients, session->id).take_in(&*message);
    const Trace trace =
        leader_.requests->begin(wire::EnumNameQueryOp(message->op.type), session->id);
    session->operations.add(1, trace.began);
    auto asked = std::make_shared<Asked>(Asked{std::move(*message), request.responder, trace});
    leader_.consensus.read_barrier(leader_.guarded([this, asked](const Status& status) {
        if (!status.is_ok())
            return asked->responder.reply_ok(error_reply(status.code(), status.text()));
        const Task go = [this, asked] {
            sessions_.recovery().when_done(leader_.guarded([this, asked] { query(asked); }));
        };
        if (!asked->query.op.AsStatFs() || !sessions_.orphans().defers(go)) go();
    }));
}

// The inode whose writer must be heard before the answer.
InodeId QueryService::target_of(const wire::QueryT& query) {
    switch (query.op.type) {
        case wire::QueryOp::Lookup: {
            const wire::LookupT& op = *query.op.AsLookup();
            const auto ino = leader_.state.resolve(InodeId{op.parent}, op.name);
            return ino ? *ino : InodeId{};
        }
        case wire::QueryOp::FindPath:
            return inodes_along(leader_.state, *query.op.AsFindPath()).back();
        case wire::QueryOp::GetAttr: return InodeId{query.op.AsGetAttr()->ino};
        case wire::QueryOp::GetLayout: return InodeId{query.op.AsGetLayout()->ino};
        case wire::QueryOp::GetXattr:  // the ACL shows a mode that the writer may have buffered
            return InodeId{query.op.AsGetXattr()->name == kAclName ? query.op.AsGetXattr()->ino
                                                                   : 0};
        case wire::QueryOp::ReadDir:  // leaves the attributes of such inodes out
        case wire::QueryOp::ReadSorted:
        case wire::QueryOp::ReadLink:
        case wire::QueryOp::ListXattr:
        case wire::QueryOp::StatFs:
        case wire::QueryOp::GetPath:
        case wire::QueryOp::GetNodes:
        case wire::QueryOp::AskMirror:
        case wire::QueryOp::GetTreeJobs:
        case wire::QueryOp::ReadChanges:
        case wire::QueryOp::NONE: break;
    }
    return InodeId{};
}

// A session that asks for attributes is shown them with the changes that another session has
// buffered; else these must be in the state before anything is answered. A look-up whose name means
// another inode after the wait starts over.
void QueryService::query(const std::shared_ptr<Asked>& asked) {
    const SessionId session{asked->query.session};
    if (is_for_mirror(asked) || !read_rows(asked) || is_refused(*asked)) return;
    if (asked->query.view != wire::kLiveView) {
        wire::MetaReplyT reply = asked->take_rows(leader_.state);
        sessions_.read_grants().keep_view_answer(asked->query, asked->covering, &reply);
        return send(*asked, std::move(reply));
    }
    const InodeId target = asked->trace.ino = target_of(asked->query);
    if (waits_for_logs(asked, target)) return;
    if (asked->query.op.AsReadDir() && !std::exchange(asked->readers_recalled, true) &&
        recall_page_readers(leader_.clients, asked->query, [this, asked] { query(asked); }))
        return;
    if (!target || asked->flushed.contains(target) ||
        !leader_.clients.leases.written_by_other(session, target)) {
        return answer_query(*asked, nullptr);
    }
    leader_.requests->mark(asked->trace, &TimeParts::queue);
    asked->rows.reset();
    auto go_on = leader_.guarded([this, asked, target](const wire::AttrT* shown) {
        leader_.requests->mark(asked->trace, &TimeParts::recall);
        if (target_of(asked->query) != target) {
            asked->overtaken = true;
            query(asked);
        } else if (!is_refused(*asked) && !waits_for_logs(asked, target)) {
            answer_query(*asked, shown);
        }
    });
    if (!asked->query.op.AsGetLayout() && !asked->query.op.AsFindPath()) {
        return leader_.clients.leases.look(session, target, leader_.loop.now(), go_on);
    }
    leader_.clients.leases.claim(
        session, target, Claim::flush, leader_.loop.now(), [go_on]() mutable { go_on(nullptr); });
}

// False: the query starts over when the missing pages are in memory.
bool QueryService::read_rows(const std::shared_ptr<Asked>& asked) {
    wire::QueryT& query = asked->query;
    if (query.op.AsGetNodes()) return true;
    const auto read = [&] {
        const SessionId session{query.session};
        touch_inode(leader_.clients, session, wire::subject_of(query.op));
        asked->rows = leader_.state.query(query);
        ExportGuard(leader_.clients, session).add_xattrs(&*asked->rows);
        if (wire::is_snapshot(query.view)) add_more_layouts(query, &*asked->rows);
        if (query.caches_views)
            asked->covering = leader_.state.directories_covering(query, *asked->rows);
    };
    if (leader_.state.try_read(read, leader_.guarded([this, asked] { this->query(asked); })))
        return true;
    // A slow listing ends with the entries that are loaded, well before its client times out.
    if (leader_.loop.now() - asked->trace.began <= kSecond) return false;
    if (auto* list = query.op.AsReadDir()) list->max_bytes /= 2;
    if (auto* sorted = query.op.AsReadSorted()) sorted->limit /= 2;
    return false;
}

void QueryService::add_more_layouts(const wire::QueryT& query, wire::MetaReplyT* reply) {
    const auto* asked = query.op.AsGetLayout();
    if (!asked) return;
    ExportGuard guard(leader_.clients, SessionId{query.session});
    wire::QueryT one;
    one.session = query.session;
    one.view = query.view;
    for (const uint64_t ino : asked->more) {
        wire::GetLayoutT op;
        op.ino = ino;
        op.count = 1;
        one.op.Set(std::move(op));
        if (!guard.check(one).is_ok()) continue;
        auto layout = std::make_unique<wire::MetaReplyT>(leader_.state.query(one));
        if (layout->errc == 0) reply->outcomes.push_back(std::move(layout));
    }
}

// True: the mirror has answered it, or it waits for a cut. A file that the asker still has a lease
// of is as it was before; and the recall of that lease may wait for this very read [57].
bool QueryService::is_for_mirror(const std::shared_ptr<Asked>& asked) {
    const SessionId session{asked->query.session};
    if (const auto* question = asked->query.op.AsAskMirror()) {
        if (!mirror_.preload(session, *question, [this, asked] { query(asked); })) return true;
        Result<Bytes> answer = mirror_.answer(session, *question);
        wire::MetaReplyT reply;
        reply.errc = static_cast<uint16_t>(answer.code());
        reply.text = answer.status().text();
        if (answer) reply.data = std::move(*answer);
        send(*asked, std::move(reply));
        return true;
    }
    const auto* layout = asked->query.op.AsGetLayout();
    if (layout && (leader_.clients.readers.has(session, InodeId{layout->ino}) ||
                   leader_.clients.leases.held(session, InodeId{layout->ino}) != Lease::none))
        return false;
    return sessions_.hold_back().defers([this, asked] { query(asked); });
}

// True: it is answered. A session that has gone meanwhile has no export to be held to.
bool QueryService::is_refused(const Asked& asked) {
    const SessionId session{asked.query.session};
    const Status no = leader_.clients.sessions.contains(session)
                          ? ExportGuard(leader_.clients, session).check(asked.query)
                          : Status(Errc::no_session, "the session was ended");
    if (!no.is_ok()) send(asked, *wire::decode<wire::MetaReply>(error_reply(no.code(), no.text())));
    return !no.is_ok();
}

// True: the query starts over when another session has sent its log.
bool QueryService::waits_for_logs(const std::shared_ptr<Asked>& asked, InodeId target) {
    const InodeId subject = wire::subject_of(asked->query.op);
    if (!subject) return false;
    std::vector<InodeId> inodes{subject};
    if (const auto* lookup = asked->query.op.AsLookup()) {
        const auto dir = lookup->name == ".." ? leader_.state.inode(subject) : std::nullopt;
        if (dir || target) inodes.push_back(dir ? InodeId{dir->parent} : target);
    } else if (const auto* path = asked->query.op.AsFindPath()) {
        inodes = inodes_along(leader_.state, *path);
        std::erase(inodes, InodeId{});
    }
    const SessionId session{asked->query.session};
    leader_.requests->mark(asked->trace, &TimeParts::queue);
    const Task again = [this, asked] {
        leader_.requests->mark(asked->trace, &TimeParts::recall);
        query(asked);
    };
    const auto* list = asked->query.op.AsReadDir();
    if (list && list->prefetch && !list->write) return false;  // answer_listing() declines it
    if (asked->overtaken || asked->query.op.AsGetLayout() || (list && list->write))
        return sessions_.directories().revoke_covers(session, inodes, again);
    return sessions_.directories().flush_covers(session, inodes, &asked->flushed, again);
}

// Lays over the attributes that the holder of the write lease has changed and not committed yet.
void QueryService::lay_over(const wire::AttrT& shown, wire::AttrT* attr) {
    if (shown.mode == 0) return merge_shown(shown, attr);
    attr->flags &= ~InodeFlags::kDataPending;  // its writer responds
    attr->size = shown.size;
    attr->allocated = shown.allocated;
    attr->mode = shown.mode;
    attr->uid = shown.uid;
    attr->gid = shown.gid;
    attr->atime = shown.atime;
    attr->mtime = shown.mtime;
    attr->ctime_ns = std::max(attr->ctime_ns, shown.ctime_ns);
}

void QueryService::answer_query(Asked& asked, const wire::AttrT* shown) {
    const wire::QueryT& query = asked.query;
    const SessionId session{query.session};
    wire::MetaReplyT reply;
    if (const auto* op = query.op.AsGetLayout()) {
        const InodeId ino{op->ino};
        const bool is_search = op->grants_max != 0 && op->grants_max < op->count;
        const bool writable =
            !is_search && leader_.clients.leases.held(session, ino) == Lease::write;
        reply = writable ? leader_.state.layout(ino, op->first, op->count, session, true)
                         : asked.take_rows(leader_.state);
        // A number for what is read under the lease, so that a recall can name it [27].
        if (LiveSession* live = leader_.clients.sessions.active(session))
            reply.grant_number = live->grants;
        reply.lease = static_cast<wire::LeaseMode>(leader_.clients.leases.held(session, ino));
    } else if (const auto* nodes = query.op.AsGetNodes()) {
        reply.nodes = node_addresses(leader_, leader_.chunkds, nodes->known_version);
        reply.nodes_version = leader_.state.nodes_version();
    } else if (const auto* list = query.op.AsReadDir(); list && list->write) {
        const auto directory = leader_.state.inode(InodeId{list->ino});
        // A log would go past a limit of operations.
        const LiveSession* asker = leader_.clients.sessions.active(session);
        if (directory && S_ISDIR(directory->mode) && asker &&
            !leader_.passes.is_limited(asker->credential) &&
            ExportGuard(leader_.clients, session).check_data(InodeId{list->ino}, true).is_ok() &&
            sessions_.directories().grant(session, *directory, *list)) {
            reply = asked.take_rows(leader_.state);
            reply.lease = wire::LeaseMode::write;
            reply.is_private = list->scope == wire::LeaseScope::only_private;
            // Shifting may squash an id in an ACL, which the client would show unchanged (N4).
            reply.logs_acls = !ExportGuard(leader_.clients, session).hides_ids();
            sessions_.directories().add_quotas(InodeId{list->ino}, &reply);
        }
    } else {
        reply = asked.take_rows(leader_.state);
        // A mirror changes many names in one version. No site forgets that it has had a role.
        reply.cacheable =
            list && list->cookie != 0 && reply.at_end && leader_.state.mirror().since_ns == 0;
    }
    if (shown && reply.attr) lay_over(*shown, reply.attr.get());
    if (const auto* op = query.op.AsStatFs(); op && reply.statfs) {
        add_room(InodeId{op->ino}, reply.statfs.get());
        if (needs_freed_space(*op, *reply.statfs) &&
            awaits_freed_space(leader_.chunkds, asked.freeing)) {
            const auto again = std::make_shared<Asked>(asked);
            leader_.loop.after(kSecond / 5, leader_.guarded([this, again] { this->query(again); }));
            return;
        }
        if (op->growth != 0 && op->ino != kRootInode.value)
            leader_.state.note_growth(InodeId{op->ino}, op->growth, leader_.cluster_time());
    }
    sessions_.read_grants().keep_answer(query, &reply);
    send(asked, std::move(reply));
}

void QueryService::send(const Asked& asked, wire::MetaReplyT reply) {
    const SessionId session{asked.query.session};
    if (const auto* op = asked.query.op.AsGetXattr(); op && reply.attr)
        ExportGuard(leader_.clients, session)
            .give_out_xattr(op->name, reply.attr->mode, &reply.data);
    dress(leader_.clients, session, &reply);
    asked.responder.reply_ok(encoded(reply));
    leader_.requests->end(
        asked.trace, &TimeParts::queue, !is_failure(static_cast<Errc>(reply.errc)));
}

// The room of the chunkds, at the cost of the inode's policy. A quota may leave less.
void QueryService::add_room(InodeId ino, wire::StatFsInfoT* info) const {
    const Policy policy = leader_.state.policy_of(ino);
    const ClusterSpace all = cluster_space(leader_.chunkds, policy, false);
    const auto [total, used, free] = final_class_space(leader_.chunkds, policy).value_or(all);
    // Like the trash, other classes give a writer more room than df shows.
    const uint64_t most = info->total_bytes == 0 ? all.free : std::min(all.free, info->free_bytes);
    info->trash_bytes =
        std::min(all.used, leader_.state.in_trash().bytes) + most - std::min(most, free);
    // Neither gives room beyond a quota.
    if (info->total_bytes != 0) {
        info->trash_bytes =
            std::min(info->trash_bytes, info->free_bytes - std::min(info->free_bytes, free));
    }
    if (info->total_bytes == 0) {
        info->total_bytes = total;
        info->free_bytes = free;
    } else if (info->free_bytes > free) {
        info->total_bytes -= std::exchange(info->free_bytes, free) - free;
    }
}

}  // namespace lumeofs::metad
