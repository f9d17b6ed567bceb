// SPDX-License-Identifier: Apache-2.0
// Changes of chunk configurations (PacificA's configuration manager): removal of failed
// members, promotion, joining. Every change is a commit that raises the epoch.
//
// A configuration is *in force* when every member that it or an earlier one removed has
// acknowledged that or cannot serve any more [3 removed member serves on]: removals ride on the
// reply that renews a node's lease, so a node that was renewed after the commit knows them, and one
// that was not has stopped by the lease it had at the commit. Nobody but the removed is told of a
// configuration before: a primary that knew it would go on without somebody who still answers
// reads. Promotion waits for the old primary's node lease, its goodbye, or its next incarnation; a
// closed connection proves nothing [33 a closed connection]. single-thread: the metad loop.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "metad/chunks/state/chunkds.h"

namespace lumeofs::metad {

class ConfigService {
public:
    // A member may lack its replica, and the primary has not checked that yet.
    using AwaitsCheck = std::function<bool(const ChunkRow&)>;
    using Recheck = std::function<void(ChunkId, NodeId primary)>;
    explicit ConfigService(Chunkds& chunkds, AwaitsCheck awaits_check = {}, Recheck recheck = {})
        : chunkds_(chunkds), awaits_check_(std::move(awaits_check)), recheck_(std::move(recheck)) {}

    // A client could not use `report.node` for the chunk. Answers with the grant to use now: at
    // once if the configuration is newer than the client's or the node is well, else when the
    // member has been replaced as primary.
    void client_report(const wire::ReportChunkT& report,
                       SessionId session,
                       std::function<void(Result<wire::MetaReplyT>)> done);
    // A primary lost members.
    void report_members(const wire::ReportMembersT& report,
                        std::function<void(wire::ConfigReplyT)> done);
    void cloned(const wire::ClonedT& report, std::function<void(wire::ConfigReplyT)> done);
    // A chunkd waits for the bytes of this chunk, and so does a program.
    void needed(const ChunkRow& row);

    using Grants = std::function<void(Result<std::vector<wire::ChunkGrantT>>)>;
    // Proposes the changes; `done` gets the grants of those that took effect, and of `others` as
    // they are, when all are in force.
    void change(std::vector<wire::ConfigChangeT> changes,
                Grants done,
                const std::vector<ChunkRow>& others = {});
    // The configurations as they are now, when they are in force.
    void tell(const std::vector<ChunkRow>& rows, Grants done);
    // Puts them into `reply` and answers with it.
    static Grants reply_with(std::shared_ptr<wire::ConfigReplyT> reply,
                             std::function<void(wire::ConfigReplyT)> done);
    // The primaries of `chunks` take these grants up now, though nobody may use the chunks.
    void tell_primaries(const std::set<uint64_t>& chunks,
                        const std::vector<wire::ChunkGrantT>& grants);
    bool in_force(const ChunkRow& row) const;
    // The change that makes a usable member the primary of a chunk whose primary is gone, dropping
    // the dead as far as min_write_replicas allows. Nothing if no member is usable or the primary
    // is.
    std::optional<wire::ConfigChangeT> promotion(const ChunkRow& row) const;
    bool is_running(NodeId id, uint64_t incarnation) const;  // this very start of it
    // I42: all members are online and checked, and the chunk is not lost. Without this or a
    // successful copy, no other replica may be written off, because it may be the last one.
    bool members_have_data(const ChunkRow& row) const;
    void write_off_when_surplus(ChunkId chunk);  // the replicas of its former members
    // Absent copies that are not needed for `members`, where the nodes know that they are out.
    std::vector<uint64_t> surplus_copies(const ChunkRow& row, size_t members) const;
    // Ignores errors other than those of a connection.
    void note_complaints(NodeId primary, const std::vector<uint64_t>& failed, uint16_t errc);

    // Copies that `node` says it has, (chunk, epoch): those of deleted chunks become garbage there
    // [19]. They come about when a copy is made, or a node comes back, after the removal was done.
    void condemn_deleted(NodeId node, const std::vector<std::pair<ChunkId, Epoch>>& held);

    // A new leader must not renew a node that some earlier leader removed from a chunk before the
    // node knows. Each call takes up a page of the copies that it has kept from then; renewed is
    // who has acknowledged all.
    void read_absent(LiveNode* node);
    // Chunk and epoch in turn.
    void acknowledged(NodeId node, const std::vector<uint64_t>& removals);
    // A node cannot serve any more, or time has passed: looks at who still waits.
    void tick();
    size_t waiting() const { return waits_.size(); }
    // Chunks that programs have lately waited for, and when. They are repaired first.
    const std::map<ChunkId, Nanos>& awaited() const { return awaited_; }
    void note_awaited(ChunkId chunk);
    void forget_awaited(ChunkId chunk) { awaited_.erase(chunk); }

private:
    struct Wait {
        std::vector<std::pair<NodeId, ChunkId>> removed;
        std::vector<wire::ChunkGrantT> grants;
        Grants done;
    };
    struct Report {  // of a client, about a primary whose lease still runs
        wire::ReportChunkT report;
        SessionId session;
        std::function<void(Result<wire::MetaReplyT>)> done;
        Nanos since = 0;
    };

    static Wait wait_for(const std::vector<ChunkRow>& rows, Grants done);
    std::vector<NodeId> survivors(const ChunkRow& row, const wire::MemberFailureT& failure) const;
    bool is_cut_off(NodeId primary,
                    const std::vector<NodeId>& failed,
                    const wire::MemberFailureT& failure) const;
    void answer_report(const Report& report);
    bool promote(const ChunkRow& row, std::function<void(const Status&)> done);
    Grants note_going_on(std::set<uint64_t> chunks,
                         std::shared_ptr<wire::ConfigReplyT> reply,
                         Grants answer);

    void pass_on_loss(const ChunkRow& old, NodeId primary);
    void write_off_surplus();

    Chunkds& chunkds_;
    LeaderCore& leader_ = chunkds_.leader;
    AwaitsCheck awaits_check_;
    Recheck recheck_;
    std::multiset<std::pair<ChunkId, Epoch>>
        unseen_;  // changes of that epoch without an answer yet
    std::vector<Wait> waits_;
    std::vector<Report> reports_;
    std::map<ChunkId, Nanos> awaited_;
    std::deque<std::pair<Nanos, ChunkId>>
        surplus_;  // may have absent copies that nobody needs, since then
    bool writing_off_ = false;
    std::map<ChunkId, int> changing_;  // a change is on its way: others wait for its outcome
};

wire::ConfigChangeT change_of(const ChunkRow& row);

}  // namespace lumeofs::metad
