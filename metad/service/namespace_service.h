// SPDX-License-Identifier: Apache-2.0
// NamespaceService: the clients' Method::mutation.
//
// A mutation: its slot is checked (a repeat gets the stored reply, one that is under way is
// joined), the leases that contradict it are recalled and their inodes blocked, *then* it is
// proposed [22]; so nobody else holds a lease on what a committed entry changes, and a stored reply
// is always safe to give: what a session may keep stands only in the first answer, never in a
// repeat. namespace_mutation.h lists its phases.
// Some need a whole tree at rest first (gates.h).
// A batch is proposed at once: its session has leased all that it touches (directory_leases.h).
// single-thread: the metad loop.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "metad/service/leader.h"
#include "metad/sessions/session_service.h"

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
    // For an administrator, without a session. If the leader changes it may be done or not.
    using OwnDone = std::function<void(const wire::MetaReplyT&)>;
    // `check` may refuse it just before the proposal, when its leases are recalled.
    void carry_out(wire::MutationOpUnion op, OwnDone done, std::function<Status()> check = {});

    Task on_tree_job = [] {};                                 // a client has started one
    std::function<void(InodeId)> on_marked = [](InodeId) {};  // with InodeFlags::kLostData

private:
    using RunningPtr = std::shared_ptr<RunningMutation>;
    using Phase = MutationPhase;

    void advance(RunningPtr run, Phase phase);
    Task resume_at(const RunningPtr& run, Phase phase);

    // The phases. Each returns the next one, or calls advance() when it is done.
    Phase admit(const RunningPtr& run);
    bool allows_yield(const RunningMutation& run) const;
    void claim_next(const RunningPtr& run);
    std::vector<InodeId> derived_leases(const RunningMutation& run) const;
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
    void unblock(const RunningPtr& run);

    Leader& leader_;
    SessionService& sessions_;
    MirrorService& mirror_;
    std::function<void()> cut_;
    int opening_ = 0;  // Makes that open what they make or find: proposed, and not noted yet
};

}  // namespace lumeofs::metad
