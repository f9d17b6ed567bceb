// SPDX-License-Identifier: Apache-2.0
// File operations of clients: Method::mutation and Method::query.
//
// A mutation: its slot is checked (a repeat gets the stored reply, one that is under way is
// joined), the leases that contradict it are recalled and their inodes blocked, *then* it is
// proposed [22]; so nobody else holds a lease on what a committed entry changes, and a stored reply
// is always safe to give: what a session may keep stands only in the first answer, never in a
// repeat. namespace_mutation.h lists its phases.
// Some need a whole tree at rest first (gates.h).
// A batch is proposed at once: its session has leased all that it touches (directory_leases.h).
// A query: read barrier, then what another session has buffered for the inode is flushed, or shown
// if only attributes are asked for, then the answer from the applied state, with read leases on
// what it shows. single-thread: the metad loop.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "metad/service/chunks/new_chunks.h"
#include "metad/service/leader/leader.h"
#include "metad/service/sessions/session_service.h"

namespace lumeofs::metad {

class MirrorService;
struct RunningMutation;
enum class MutationPhase : uint8_t;

class NamespaceService {
public:
    // `cut` is called after each operation that may have cut a chunk, or found no room for the
    // mark.
    NamespaceService(Leader& leader,
                     SessionService& sessions,
                     MirrorService& mirror,
                     std::function<void()> cut)
        : leader_(leader), sessions_(sessions), mirror_(mirror), cut_(std::move(cut)) {}

    void handle_mutation(const RpcPeer& peer, const RpcRequest& request);
    void handle_query(const RpcPeer& peer, const RpcRequest& request);
    // For an administrator, without a session. If the leader changes it may be done or not.
    using OwnDone = std::function<void(const wire::MetaReplyT&)>;
    // `check` may refuse it just before the proposal, when its leases are recalled.
    void carry_out(wire::MutationOpUnion op, OwnDone done, std::function<Status()> check = {});

    Task on_tree_job = [] {};                                 // a client has started one
    std::function<void(InodeId)> on_marked = [](InodeId) {};  // with InodeFlags::kLostData

private:
    struct Asked;  // one query
    using RunningPtr = std::shared_ptr<RunningMutation>;
    using Phase = MutationPhase;

    // Null: the request is answered.
    LiveSession* asker_of(const RpcPeer& peer, SessionId id, const Responder& responder);
    void advance(RunningPtr run, Phase phase);
    Task resume_at(const RunningPtr& run, Phase phase);

    // The phases. Each returns the next one, or calls advance() when it is done.
    Phase admit(const RunningPtr& run);
    void claim_next(const RunningPtr& run);
    void recall_readers(const RunningPtr& run);
    Phase validate(const RunningPtr& run);
    Phase propose_single(const RunningPtr& run);
    Phase complete_single(const RunningPtr& run);
    void notify_single(const RunningPtr& run);
    Phase propose_batch(const RunningPtr& run);
    Phase complete_batch(const RunningPtr& run);
    void notify_batch(const RunningPtr& run);
    void answer(const RunningPtr& run);
    void restart(const RunningPtr& run);

    std::optional<Phase> check_slot(const RunningPtr& run);
    bool revoke_covers(const RunningPtr& run, const std::vector<InodeId>& inodes);
    Phase take_reply(const RunningPtr& run, Result<Bytes> reply);
    void add_volatile_parts(const RunningPtr& run);
    void add_changes(const RunningPtr& run, bool read_leases);
    void keep(LiveSession& session, InodeId ino, uint32_t mode, wire::MetaReplyT* reply);
    void keep_changed(LiveSession& session, const wire::AttrT& attr, wire::MetaReplyT* reply);
    void unblock(const RunningPtr& run);

    // namespace_queries.cc
    void query(const std::shared_ptr<Asked>& asked);
    bool read_rows(const std::shared_ptr<Asked>& asked);
    bool waits_for_logs(const std::shared_ptr<Asked>& asked, InodeId target);
    bool is_refused(const Asked& asked);
    bool is_for_mirror(const std::shared_ptr<Asked>& asked);
    // `shown`: attributes of its target that are not committed, good for this answer; or null.
    void answer_query(Asked& asked, const wire::AttrT* shown);
    void send(const Asked& asked, wire::MetaReplyT reply);
    void add_room(InodeId ino, wire::StatFsInfoT* info) const;
    static void lay_over(const wire::AttrT& shown, wire::AttrT* attr);
    bool keep_uncovered(LiveSession& session, InodeId ino, uint32_t mode, wire::MetaReplyT* reply);
    void answer_listing(LiveSession& session, const wire::ReadDirT& op, wire::MetaReplyT* reply);
    void keep_answer(const wire::QueryT& query, wire::MetaReplyT* reply);
    InodeId target_of(const wire::QueryT& query);

    Leader& leader_;
    SessionService& sessions_;
    MirrorService& mirror_;
    std::function<void()> cut_;
    int opening_ = 0;  // Makes that open what they make or find: proposed, and not noted yet
};

}  // namespace lumeofs::metad
