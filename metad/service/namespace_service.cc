// SPDX-License-Identifier: Apache-2.0
#include "metad/service/namespace_service.h"

#include <sys/stat.h>

#include <algorithm>
#include <map>
#include <utility>

#include "common/base/log.h"
#include "common/base/planted_bug.h"
#include "common/wire/codec.h"
#include "common/wire/footprint.h"

namespace lumeofs::metad {

struct NamespaceService::Running {
    wire::MutationT mutation;
    SessionId session;
    std::vector<InodeId> targets;  // leases to recall; blocked up to `claimed`
    size_t claimed = 0;
    InodeId source;  // as in wire::Footprint
    bool takes_all_leases = false;
    std::vector<InodeId> touched;      // all inodes that it changes: read leases to recall
    std::vector<InodeId> directories;  // that it moves or removes: others are told afterwards
    bool readers_blocked = false;
    size_t recalling = 0;  // of `touched`, not answered yet
    int attempts = 0;
    Trace trace;
};

struct NamespaceService::Asked {
    wire::QueryT query;
    Responder responder;
    Trace trace;
};

namespace {

void sort_unique(std::vector<InodeId>& inodes) {
    std::sort(inodes.begin(), inodes.end());
    inodes.erase(std::unique(inodes.begin(), inodes.end()), inodes.end());
}

// Of our own reply: no need to verify it.
Errc errc_of(const Bytes& reply) {
    return static_cast<Errc>(flatbuffers::GetRoot<wire::MetaReply>(reply.data())->errc());
}

}  // namespace

void NamespaceService::handle_mutation(const RpcRequest& request) {
    auto message = wire::decode<wire::Mutation>(request.body);
    if (!message) {
        request.responder.reply_ok(error_reply(Errc::protocol, message.status().text()));
        return;
    }
    auto run = std::make_shared<Running>();
    run->mutation = std::move(*message);
    run->session = SessionId{run->mutation.session};
    LiveSession* session = leader_.session(run->session);
    if (!session) {
        request.responder.reply_ok(error_reply(Errc::no_session, "the session was ended"));
        return;
    }
    if (!session->attached) {
        request.responder.reply_ok(error_reply(Errc::unavailable, "attach first"));
        return;
    }
    const uint32_t slot = run->mutation.slot;
    if (slot >= kSlotsPerSession) {
        request.responder.reply_ok(error_reply(Errc::protocol, "no such slot"));
        return;
    }
    if (Errc e = StateMachine::check_bounds(run->mutation); e != Errc::ok) {
        request.responder.reply_ok(error_reply(e, "the request names too much at once"));
        return;
    }
    if (auto it = session->in_flight.find(slot); it != session->in_flight.end()) {
        if (it->second.sequence == run->mutation.sequence) {
            it->second.waiting.push_back(request.responder);  // a repeat of one under way joins it
        } else {
            request.responder.reply_ok(error_reply(Errc::superseded, "the slot is in use"));
        }
        return;
    }
    const char* name =
        run->mutation.batch ? "Batch" : wire::EnumNameMutationOp(run->mutation.op.type);
    run->trace = leader_.requests->begin(name, run->session);
    session->operations.add(run->mutation.batch ? run->mutation.batch->ops.size() : 1,
                            run->trace.began);
    session->in_flight[slot] = {run->mutation.sequence, {request.responder}};
    sessions_.when_recovered(leader_.guarded([this, run] { start(run); }));
}

void NamespaceService::start(const RunningPtr& run) {
    LiveSession* session = leader_.session(run->session);
    if (!session) return finish(run, error_reply(Errc::no_session, "the session was ended"));
    wire::MetaReplyT stored;
    const wire::MutationT& mutation = run->mutation;
    switch (leader_.state.check_slot(run->session, mutation.slot, mutation.sequence, &stored)) {
        case SlotCheck::superseded:
            return finish(run, error_reply(Errc::superseded, "a later request used the slot"));
        case SlotCheck::repeat: {
            auto answered = session->answered.find(mutation.slot);
            if (answered != session->answered.end() &&
                answered->second.sequence == mutation.sequence) {
                return finish(run, answered->second.reply);
            }
            const bool opens = stored.attr && mutation.op.AsMake();
            if (opens && revoke_covers(run, {InodeId{stored.attr->ino}})) return;
            return finish(run, with_volatile_parts(run, encoded(stored)));
        }
        case SlotCheck::fresh: break;
    }
    if (mutation.batch) return propose_batch(run);
    if (!leader_.consensus.has_room() && leader_.state.needs_room(mutation)) {
        return finish(run, error_reply(Errc::nospc, "the disks of the metadata are full"));
    }
    const wire::Footprint print = wire::footprint_of(mutation.op);
    run->takes_all_leases = print.takes_all_leases && !planted_bug("metad.clone_leaves_lease");
    const InodeId leased = print.write_lease;
    if (leased && leader_.leases.held(run->session, leased) != Lease::write) {
        return finish(run, error_reply(Errc::recall, "take the write lease first"));
    }
    if (++run->attempts > 100) {
        return finish(run, error_reply(Errc::unavailable, "the names keep changing; try again"));
    }
    run->targets = leader_.state.lease_targets(mutation.op);
    run->touched = run->targets;
    for (const auto& name : print.names) run->touched.push_back(name.parent);
    sort_unique(run->touched);
    if (revoke_covers(run, run->touched)) return;
    run->source = print.source;
    if (print.source && revoke_covers(run, {print.source})) return;
    if (print.source) run->targets.push_back(print.source);
    sort_unique(run->targets);
    run->claimed = 0;
    leader_.requests->mark(run->trace, &TimeParts::queue);
    claim_next(run);
}

// True: the mutation starts over when another session has sent its log.
bool NamespaceService::revoke_covers(const RunningPtr& run, const std::vector<InodeId>& inodes) {
    return sessions_.directories().revoke_covers(run->session, inodes, [this, run] { start(run); });
}

void NamespaceService::propose_batch(const RunningPtr& run) {
    wire::ApplyMutationT command;
    command.mutation = std::make_unique<wire::MutationT>(run->mutation);
    sessions_.directories().check(run->session, command.mutation->batch.get());
    for (const auto& logged : command.mutation->batch->ops) {
        logged->placements.clear();
        const auto* allocate = logged->op.AsAllocate();
        if (!allocate || logged->refused != 0 || !wire::fits_batch(logged->op)) continue;
        // The file may not be there yet, so each piece gets a place.
        std::vector<uint32_t> indices;
        for (uint32_t i = 0; i < allocate->count; ++i) indices.push_back(allocate->first + i);
        logged->refused = static_cast<uint16_t>(place_chunks(indices, &logged->placements).code());
    }
    wire::CommandOpUnion op;
    op.Set(std::move(command));
    leader_.propose_raw(std::move(op), [this, run](const Result<Bytes>& bytes) {
        if (!bytes) return finish(run, error_reply(bytes.code(), bytes.status().text()));
        auto reply = wire::decode<wire::MetaReply>(*bytes);
        if (LiveSession* session = leader_.session(run->session); session && reply) {
            sessions_.directories().applied(*session, *run->mutation.batch, *reply);
            std::vector<std::unique_ptr<wire::ChunkGrantT>> grants;
            for (const auto& outcome : reply->outcomes) {
                if (outcome->errc == 0)
                    std::ranges::move(outcome->grants, std::back_inserter(grants));
            }
            announce_chunks(leader_, std::move(grants));
        }
        finish(run, *bytes);
    });
}

// In ascending order of inodes, each blocked once it is ours: two mutations cannot wait for each
// other in a circle. Inodes whose lease this very session holds are claimed the same way: it
// costs nothing and keeps others from getting a lease while the command is on its way.
void NamespaceService::claim_next(const RunningPtr& run) {
    if (run->claimed == run->targets.size()) return recall_readers(run);
    const InodeId ino = run->targets[run->claimed];
    const auto claimed = [this, run, ino] {
        leader_.leases.block(ino);
        ++run->claimed;
        claim_next(run);
    };
    const Nanos now = leader_.loop.now();
    const Lease own = leader_.leases.held(run->session, ino);
    if (run->takes_all_leases && !(ino == run->source && own == Lease::read))
        return leader_.leases.claim({}, ino, Claim::data, now, leader_.guarded(claimed));
    if (own != Lease::none) return claimed();
    leader_.leases.claim(run->session, ino, Claim::change, now, leader_.guarded(claimed));
}

// The read leases of all others on what it changes, all at once: nobody who is recalled waits for
// anything but time.
void NamespaceService::recall_readers(const RunningPtr& run) {
    run->readers_blocked = true;
    for (InodeId ino : run->touched) leader_.readers.block(ino);
    run->recalling = 1;  // this very function
    const std::function<void()> recalled = leader_.guarded([this, run] {
        if (--run->recalling == 0) propose(run);
    });
    for (InodeId ino : run->touched) {
        ++run->recalling;
        leader_.readers.recall_others(run->session, ino, leader_.loop.now(), recalled);
    }
    recalled();
}

void NamespaceService::propose(const RunningPtr& run) {
    leader_.requests->mark(run->trace, &TimeParts::recall);
    if (!leader_.session(run->session)) {
        unblock(run);
        return finish(run, error_reply(Errc::no_session, "the session was ended"));
    }
    // While we waited a name may have come to mean another inode, or somebody got a lease.
    const auto is_new = [&](InodeId ino) { return !std::ranges::binary_search(run->targets, ino); };
    const auto is_leased = [&](InodeId ino) {
        return sessions_.directories().is_covered(run->session, ino) ||
               (leader_.readers.others_have(run->session, ino) &&
                !planted_bug("ns.no_read_recall"));
    };
    if (std::ranges::any_of(leader_.state.lease_targets(run->mutation.op), is_new) ||
        std::ranges::any_of(run->touched, is_leased)) {
        unblock(run);
        return start(run);
    }
    wire::ApplyMutationT command;
    std::vector<uint32_t> missing;
    if (const auto* op = run->mutation.op.AsAllocate())
        missing =
            leader_.state.missing_chunks(InodeId{op->ino}, op->first, op->count, run->session);
    if (Status placed = place_chunks(missing, &command.placements); !placed.is_ok()) {
        unblock(run);
        return finish(run, error_reply(placed.code(), placed.text()));
    }
    if (const auto* op = run->mutation.op.AsAllocate())
        place_copies(leader_, InodeId{op->ino}, &command.placements);
    for (InodeId ino : run->targets) command.recalled.push_back(ino.value);
    for (InodeId victim : leader_.state.victims(run->mutation)) {
        command.recalled.push_back(victim.value);
        // A file that a rename replaces can be opened for a moment longer, by those who have just
        // looked its name up: open(2) of a name that is always there must not fail. The inode that
        // a Make on its way finds is open before we hear of it.
        const auto attr = leader_.state.inode(victim);
        const bool file = attr && (S_ISREG(attr->mode) || S_ISLNK(attr->mode));
        const bool wanted = file && (run->mutation.op.AsRename() != nullptr || opening_ > 0);
        if (wanted || leader_.leases.is_open(victim)) command.openers.push_back(victim.value);
    }
    run->directories = sessions_.news().concerned(run->mutation);
    command.mutation = std::make_unique<wire::MutationT>(run->mutation);
    wire::CommandOpUnion op;
    op.Set(std::move(command));
    const auto* make = run->mutation.op.AsMake();
    const int opens = make != nullptr && make->open_flags != 0 ? 1 : 0;
    opening_ += opens;
    leader_.propose_raw(std::move(op), [this, run, opens](Result<Bytes> reply) {
        applied(run, std::move(reply));
        opening_ -= opens;
    });
}

Status NamespaceService::place_chunks(const std::vector<uint32_t>& indices,
                                      Placements* placements) {
    if (indices.empty()) return Status();
    const ClusterRow cluster = leader_.state.cluster();
    const size_t least = std::max(1u, cluster.min_write_replicas);
    const auto candidates = leader_.candidates();
    for (uint32_t index : indices) {
        LFS_ASSIGN(const auto members,
                   place_chunk(candidates, cluster.default_replicas, least, leader_.prng));
        auto placement = std::make_unique<wire::PlacementT>();
        placement->index = index;
        for (NodeId node : members) placement->members.push_back(node.value);
        placements->push_back(std::move(placement));
    }
    return Status();
}

void NamespaceService::applied(const RunningPtr& run, Result<Bytes> reply) {
    if (!reply) {
        // Another leader may commit it yet: who waits for these inodes is not let in here.
        if (reply.code() != Errc::not_leader) unblock(run);
        return finish(run, error_reply(reply.code(), reply.status().text()));
    }
    const Errc code = errc_of(*reply);
    if (code ==
        Errc::recall) {  // apply found other inodes than we did: nothing happened, look again
        unblock(run);
        return start(run);
    }
    const wire::Footprint print = wire::footprint_of(run->mutation.op);
    if (code == Errc::ok && print.gives_lease_back) {
        leader_.leases.give_back(run->session, print.write_lease, leader_.loop.now());
    }
    if (run->mutation.op.AsAllocate() && code == Errc::ok) {
        if (auto made = wire::decode<wire::MetaReply>(*reply))
            announce_chunks(leader_, std::move(made->grants));
    }
    Bytes full = with_volatile_parts(run, std::move(*reply));
    unblock(run);
    // An answer that waits gives no read leases: others may change the same names meanwhile.
    const bool waits = code == Errc::ok && !run->directories.empty() &&
                       sessions_.news().tell(run->mutation, run->directories, [=, this] {
                           finish(run, with_changes(run, full, false));
                       });
    if (!waits) finish(run, with_changes(run, std::move(full), true));
    if (print.may_cut) cut_();
}

// Adds the part that only this leader's memory knows: the lease that comes with an open.
Bytes NamespaceService::with_volatile_parts(const RunningPtr& run, Bytes reply) {
    const auto* make = run->mutation.op.AsMake();
    if (!make || make->open_flags == 0 || errc_of(reply) != Errc::ok) return reply;
    LiveSession* session = leader_.session(run->session);
    auto message = wire::decode<wire::MetaReply>(reply);
    if (!session || !message || !message->attr) return reply;
    const InodeId ino{message->attr->ino};
    // The reply stored with the slot is as old as the command. A lease that is given now needs the
    // file as it is now; a file that is gone meanwhile gets none.
    auto now = leader_.state.inode(ino);
    if (!now) return reply;
    message->attr = std::make_unique<wire::AttrT>(std::move(*now));
    const bool writer = (make->open_flags & static_cast<uint32_t>(wire::OpenFlags::write)) != 0;
    // If it was there already its lease may have to be recalled first: complete_open() grants none
    // then, and the client asks for it when it needs it.
    sessions_.complete_open(*session, ino, writer, &*message);
    Bytes full = encoded(*message);
    session->answered[run->mutation.slot] = {run->mutation.sequence, full};
    return full;
}

// The answer keeps the session's knowledge of the inodes that it has changed up to date, as they
// are *now*: entries of the same batch may have changed them once more. An inode that somebody else
// is changing is not kept.
Bytes NamespaceService::with_changes(const RunningPtr& run, Bytes reply, bool read_leases) {
    LiveSession* session = leader_.session(run->session);
    if (!session || errc_of(reply) != Errc::ok) return reply;
    auto message = wire::decode<wire::MetaReply>(reply);
    if (!message) return reply;
    if (message->attr) {
        if (auto now = leader_.state.inode(InodeId{message->attr->ino})) {
            *message->attr = *now;
            if (read_leases) keep_changed(*session, *now, &*message);
        }
    }
    for (InodeId ino : run->touched) {
        auto now = leader_.state.inode(ino);
        if (now) {
            if (read_leases) keep_changed(*session, *now, &*message);
        } else {
            leader_.readers.give_back(run->session, ino);
            now.emplace();
            now->ino = ino.value;
        }
        message->changed.push_back(std::make_unique<wire::AttrT>(*now));
    }
    if (message->grant_number == 0) message->grant_number = ++session->grants;
    return encoded(*message);
}

void NamespaceService::keep_changed(LiveSession& session,
                                    const wire::AttrT& attr,
                                    wire::MetaReplyT* reply) {
    if (!sessions_.directories().is_covered(session.id, InodeId{attr.ino}))
        keep(session, InodeId{attr.ino}, attr.mode, reply);
}

// Requires: no other session's directory covers it.
void NamespaceService::keep(LiveSession& session,
                            InodeId ino,
                            uint32_t mode,
                            wire::MetaReplyT* reply) {
    if (S_ISDIR(mode)) DirectoryNews::shown(session, ino);
    if (!S_ISDIR(mode) && leader_.leases.written_by_other(session.id, ino)) return;
    if (!leader_.readers.grant(session.id, ino, leader_.loop.now())) return;
    reply->kept.push_back(ino.value);
}

void NamespaceService::finish(const RunningPtr& run, const Bytes& reply) {
    const auto& inodes = run->targets.empty() ? run->touched : run->targets;
    if (!inodes.empty()) run->trace.ino = inodes.front();
    leader_.requests->end(run->trace, &TimeParts::peers, !is_failure(errc_of(reply)));
    auto it = leader_.sessions.find(run->session);
    if (it == leader_.sessions.end()) return;
    auto flight = it->second.in_flight.find(run->mutation.slot);
    if (flight == it->second.in_flight.end()) return;
    const std::vector<Responder> waiting = std::move(flight->second.waiting);
    it->second.in_flight.erase(flight);
    for (const Responder& responder : waiting) responder.reply_ok(reply);
}

void NamespaceService::unblock(const RunningPtr& run) {
    const size_t claimed = run->claimed;
    run->claimed = 0;
    if (std::exchange(run->readers_blocked, false)) {
        for (InodeId ino : run->touched) leader_.readers.unblock(ino);
    }
    for (size_t i = 0; i < claimed; ++i) {
        leader_.leases.unblock(run->targets[i], leader_.loop.now());
    }
}

void NamespaceService::handle_query(const RpcRequest& request) {
    auto message = wire::decode<wire::Query>(request.body);
    if (!message) {
        request.responder.reply_ok(error_reply(Errc::protocol, message.status().text()));
        return;
    }
    LiveSession* session = leader_.session(SessionId{message->session});
    if (!session) {
        request.responder.reply_ok(error_reply(Errc::no_session, "the session was ended"));
        return;
    }
    if (!session->attached) {
        request.responder.reply_ok(error_reply(Errc::unavailable, "attach first"));
        return;
    }
    const Trace trace =
        leader_.requests->begin(wire::EnumNameQueryOp(message->op.type), session->id);
    session->operations.add(1, trace.began);
    auto asked = std::make_shared<Asked>(Asked{std::move(*message), request.responder, trace});
    leader_.consensus.read_barrier(leader_.guarded([this, asked](const Status& status) {
        if (!status.is_ok())
            return asked->responder.reply_ok(error_reply(status.code(), status.text()));
        sessions_.when_recovered(leader_.guarded([this, asked] { query(asked); }));
    }));
}

// The inode whose writer must be heard before the answer.
InodeId NamespaceService::target_of(const wire::QueryT& query) {
    switch (query.op.type) {
        case wire::QueryOp::Lookup: {
            const wire::LookupT& op = *query.op.AsLookup();
            const auto ino = leader_.state.resolve(InodeId{op.parent}, op.name);
            return ino ? *ino : InodeId{};
        }
        case wire::QueryOp::GetAttr: return InodeId{query.op.AsGetAttr()->ino};
        case wire::QueryOp::GetLayout: return InodeId{query.op.AsGetLayout()->ino};
        case wire::QueryOp::ReadDir:  // leaves the attributes of such inodes out
        case wire::QueryOp::ReadLink:
        case wire::QueryOp::GetXattr:
        case wire::QueryOp::ListXattr:
        case wire::QueryOp::StatFs:
        case wire::QueryOp::GetPath:
        case wire::QueryOp::GetNodes:
        case wire::QueryOp::NONE: break;
    }
    return InodeId{};
}

// A session that asks for attributes is shown them with the changes that another session has
// buffered; else these must be in the state before anything is answered. A look-up whose name means
// another inode after the wait starts over.
void NamespaceService::query(const std::shared_ptr<Asked>& asked) {
    const SessionId session{asked->query.session};
    const InodeId target = asked->trace.ino = target_of(asked->query);
    if (revoke_covers(asked, target)) return;
    if (!target || !leader_.leases.written_by_other(session, target)) {
        return answer_query(*asked, nullptr);
    }
    leader_.requests->mark(asked->trace, &TimeParts::queue);
    auto go_on = leader_.guarded([this, asked, target](const wire::AttrT* shown) {
        leader_.requests->mark(asked->trace, &TimeParts::recall);
        if (target_of(asked->query) != target) {
            query(asked);
        } else if (!revoke_covers(asked, target)) {
            answer_query(*asked, shown);
        }
    });
    if (asked->query.op.AsGetLayout() == nullptr) {
        return leader_.leases.look(session, target, leader_.loop.now(), go_on);
    }
    leader_.leases.claim(
        session, target, Claim::flush, leader_.loop.now(), [go_on]() mutable { go_on(nullptr); });
}

// True: the query starts over when another session has sent its log.
bool NamespaceService::revoke_covers(const std::shared_ptr<Asked>& asked, InodeId target) {
    const InodeId subject = wire::subject_of(asked->query.op);
    if (!subject) return false;
    std::vector<InodeId> inodes{subject};
    if (const auto* lookup = asked->query.op.AsLookup()) {
        const auto dir = lookup->name == ".." ? leader_.state.inode(subject) : std::nullopt;
        if (dir || target) inodes.push_back(dir ? InodeId{dir->parent} : target);
    }
    return sessions_.directories().revoke_covers(
        SessionId{asked->query.session}, inodes, [this, asked] { query(asked); });
}

// Lays over the attributes that the holder of the write lease has changed and not committed yet.
void NamespaceService::lay_over(const wire::AttrT& shown, wire::AttrT* attr) {
    attr->size = shown.size;
    attr->allocated = shown.allocated;
    attr->mode = shown.mode;
    attr->uid = shown.uid;
    attr->gid = shown.gid;
    attr->atime = shown.atime;
    attr->mtime = shown.mtime;
    attr->ctime_ns = std::max(attr->ctime_ns, shown.ctime_ns);
}

void NamespaceService::answer_query(const Asked& asked, const wire::AttrT* shown) {
    const wire::QueryT& query = asked.query;
    const SessionId session{query.session};
    wire::MetaReplyT reply;
    if (const auto* op = query.op.AsGetLayout()) {
        const InodeId ino{op->ino};
        const bool writable = leader_.leases.held(session, ino) == Lease::write;
        reply = leader_.state.layout(ino, op->first, op->count, session, writable);
        // A number for what is read under the lease, so that a recall can name it [27].
        if (LiveSession* live = leader_.session(session)) reply.grant_number = live->grants;
        reply.lease = static_cast<wire::LeaseMode>(leader_.leases.held(session, ino));
    } else if (const auto* nodes = query.op.AsGetNodes()) {
        reply.nodes = node_addresses(leader_, nodes->known_version);
        reply.nodes_version = leader_.state.nodes_version();
    } else if (const auto* list = query.op.AsReadDir(); list && list->write) {
        const auto directory = leader_.state.inode(InodeId{list->ino});
        if (directory && S_ISDIR(directory->mode) && leader_.session(session) &&
            sessions_.directories().grant(session, *directory, list->cookie == 0)) {
            reply = leader_.state.query(query);
            reply.lease = wire::LeaseMode::write;
        }
    } else {
        reply = leader_.state.query(query);
    }
    if (shown && reply.attr) lay_over(*shown, reply.attr.get());
    if (query.op.AsStatFs() && reply.statfs) {
        const ClusterRow cluster = leader_.state.cluster();
        const uint64_t copies = std::max(1u, cluster.default_replicas);
        for (const auto& [id, node] : leader_.nodes) {
            if (leader_.state_of(id) == wire::NodeState::offline) continue;
            reply.statfs->total_bytes += node.total_bytes / copies;
            reply.statfs->free_bytes += node.free_bytes / copies;
        }
    }
    keep_answer(query, &reply);
    asked.responder.reply_ok(encoded(reply));
    leader_.requests->end(
        asked.trace, &TimeParts::queue, !is_failure(static_cast<Errc>(reply.errc)));
}

// A file that has a name here is nobody's alone in another directory.
void NamespaceService::answer_listing(LiveSession& session,
                                      const wire::ReadDirT& op,
                                      wire::MetaReplyT* reply) {
    keep(session, InodeId{op.ino}, S_IFDIR, reply);
    for (const auto& entry : reply->entries) {
        const InodeId ino{entry->ino};
        if (leader_.leases.written_by_other(session.id, ino)) entry->attr.reset();
        if (entry->attr) keep(session, ino, entry->attr->mode, reply);
    }
    if (op.write) sessions_.directories().find_alone(session, reply);
}

void NamespaceService::keep_answer(const wire::QueryT& query, wire::MetaReplyT* reply) {
    LiveSession* session = leader_.session(SessionId{query.session});
    if (!session) return;
    const bool found = reply->errc == 0;
    if (const auto* op = query.op.AsLookup()) {
        if (found || reply->errc == static_cast<uint16_t>(Errc::noent)) {
            keep(*session, InodeId{op->parent}, S_IFDIR, reply);
        }
        if (found && reply->attr) {
            keep(*session, InodeId{reply->attr->ino}, reply->attr->mode, reply);
        }
    } else if (const auto* get = query.op.AsGetAttr()) {
        if (found) keep(*session, InodeId{get->ino}, reply->attr->mode, reply);
    } else if (const auto* list = query.op.AsReadDir(); list && found && reply->attr) {
        answer_listing(*session, *list, reply);
    }
    if (!reply->kept.empty()) reply->grant_number = ++session->grants;
}

}  // namespace lumeofs::metad
