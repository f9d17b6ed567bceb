// SPDX-License-Identifier: Apache-2.0
// Recovery: a primary before it serves [5 whose bytes win].
//
//   asking    the lists of all members are gathered. Who has all that was committed? Copies that
//             are missing, or end too early, are told of; if ours is one another member leads.
//   settling  what is in doubt anywhere is written again with our bytes, under new names. When that
//             is committed the primary serves.
// Without a member that does not answer, and with a joiner, settling begins all the same, and ends
// when that member has answered or is out.
// single-thread: the chunkd loop. Part of a Primaryship.
#pragma once

#include <deque>
#include <functional>

#include "chunkd/replication/copies/other_copy.h"
#include "chunkd/replication/copies/role_plan.h"
#include "chunkd/replication/roles/loss.h"

namespace lumeofs::replication {

class Recovery {
public:
    Recovery(ReplicaHost& host,
             Primaryship& lead,
             LocalCopy& copy,
             Confirmation& confirmation,
             Loss& loss)
        : host_(host), lead_(lead), copy_(copy), confirmation_(confirmation), loss_(loss) {}

    void begin();
    void tick(Nanos now);
    void ask(OtherCopy& member);
    // Something that asking waits for may have come: an answer, or our disk's.
    void settle();
    // There is room in the window, or all in it is committed.
    void go_on();

    // A snapshot read waits: the next tick settles without the members that do not answer.
    void stop_waiting() { hurried_ = true; }
    // Our copy durably ends with a write of this primary. It therefore wins over any undecided
    // write that a silent member brings later.
    bool has_decided() const;

    bool is_settling() const { return settling_; }
    bool has_more_to_write() const { return !ranges_.empty(); }
    bool all_gathered() const;
    // We may say what is wrong with other copies.
    bool may_judge();
    bool has_pending_of(const std::function<bool(SessionId)>& fenced) const;

private:
    struct Range {  // in doubt somewhere
        uint64_t offset = 0;
        uint64_t length = 0;
        SessionId session;
        uint64_t write_no = 0;
        uint64_t lowest_outstanding = 0;
        SessionId void_session;
        uint64_t void_write_no = 0;
        auto operator<=>(const Range&) const = default;
    };

    void gathered(NodeId node, const Result<wire::GatheredChunkT>& result);
    bool we_went_back(const OtherCopy& member);
    bool still_awaited() const;
    bool may_settle();
    OwnEnd own_end() const;
    bool keeps_lead();
    bool members_have_all();
    void list_ranges();
    bool may_write() const;
    void write_ranges();
    Status write_piece(const Range& range, uint64_t length);

    ReplicaHost& host_;
    Primaryship& lead_;
    LocalCopy& copy_;
    Confirmation& confirmation_;
    Loss& loss_;
    bool settling_ = false;
    bool hurried_ = false;
    std::deque<Range> ranges_;
    bool repairing_ = false;  // a bad block of one
    bool fetching_ = false;   // the first, from our disk
};

}  // namespace lumeofs::replication
