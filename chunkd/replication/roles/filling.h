// SPDX-License-Identifier: Apache-2.0
// Filling: one try of a primary to fill a joiner [11 old copy on a new write].
//
// 1 start: the joiner says what it has and begins to watch which blocks newer writes touch. From
//   its answer on it gets every write that is not committed yet, in the chain, like a member;
//   nobody waits for its answers. (Those that were under way too: the blocks copied below hold
//   their bytes, and if we die a member without them is promoted, which learns of them only by
//   the joiner's list.)
// 2 compare stored block checksums step by step, so that a returning copy catches up by difference;
//   differing blocks are read here and sent with the name of the newest write applied at that
//   moment. The joiner skips those that a newer write has touched. A block that does not verify
//   here comes from another member first. If none has it, it is lost: the joiner is told so, and
//   the rest of the chunk is whole again.
//   Blocks that the joiner has in a related chunk are shared instead (shared_runs.h).
// 3 finish: from BEFORE metad is asked to make it a member, a write counts as committed only when
//   the joiner has it too: the commit that makes it a member may happen at any time from then on,
//   and an acknowledged write must be on it then (I9). If the joiner fails now, metad is told to
//   give it up, and writes wait until metad has said which way it went: that is the only wait, of
//   one round trip. Only the answer to JoinDone ends this stage.
// A try that breaks off before that is forgotten with all its answers, and another one begins a
// little later. Each has a number; a joiner that restarted does not know it.
// single-thread: the chunkd loop. Part of a Primaryship.
#pragma once

#include <deque>
#include <optional>
#include <set>
#include <utility>

#include "chunkd/replication/copies/local_copy.h"
#include "chunkd/replication/copies/other_copy.h"
#include "common/base/lifetime.h"

namespace lumeofs::replication {

class Primaryship;

class Filling : public SharedLifetime<Filling> {
public:
    Filling(ReplicaHost& host, Primaryship& lead, LocalCopy& copy, NodeId node)
        : host_(host), lead_(lead), copy_(copy), node_(node), number_(host.next_number()) {}
    // The next try.
    Filling(const Filling& before, Errc broke_off);

    NodeId node() const { return node_; }
    uint64_t number() const { return number_; }
    // Metad may make the joiner a member at any moment, or has.
    bool is_finishing() const { return stage_ >= Stage::finishing; }

    void start() { compare(true); }
    void tick(Nanos now);
    // Metad is asked to take another joiner, or none.
    void give_up(Errc why);

    std::optional<OtherCopy> joiner;  // since it has answered the start

private:
    using Run = std::pair<uint32_t, uint32_t>;  // first block, count
    enum class Stage : uint8_t { starting, comparing, finishing, giving_up };

    template <typename F>
    auto during_attempt(F callback);
    void compare(bool start);
    void compared(bool start, const RpcReply& reply);
    void copy();
    Run take_run();
    bool prepare_tables(const Run& run, const Task& retry);
    bool share(const Run& run, const wire::Relative& relative);
    Result<store::BlockData> lost_block(uint32_t block);
    void repair(const std::vector<uint32_t>& bad);
    void send(const Run& run, store::BlockData blocks, const wire::Relative* relative = nullptr);
    void copied(const Run& run, const RpcReply& reply);
    void finish();
    void join_done(bool ok);
    void joined(const Result<wire::ConfigReplyT>& result);

    ReplicaHost& host_;
    Primaryship& lead_;
    LocalCopy& copy_;
    const NodeId node_;
    const uint64_t number_;
    Stage stage_ = Stage::starting;
    bool asking_ = false;      // a call is on its way (compare, or JoinDone)
    uint32_t next_block_ = 0;  // compare from here
    uint32_t end_block_ = 0;
    std::deque<Run> runs_;                   // to copy
    std::set<uint32_t> lost_;                // blocks that no member has
    std::set<uint32_t> only_there_;          // our checksums are lost, and the joiner has data
    std::vector<wire::Relative> relatives_;  // on the joiner's disk
    bool repairing_ = false;                 // those that do not verify here
    bool fetching_ = false;                  // the first run, from our disk
    uint32_t copies_ = 0;                    // on their way
    uint64_t copied_to_ = 0;  // blocks were compared or copied with the writes below this one
    uint64_t sent_bytes_ = 0;
    uint32_t failures_ = 0;      // of earlier tries
    Errc broke_off_ = Errc::ok;  // why, the last time
    Nanos retry_at_ = 0;
};

}  // namespace lumeofs::replication
