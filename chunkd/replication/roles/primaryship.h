// SPDX-License-Identifier: Apache-2.0
// Primaryship: everything that belongs to one round of this node as a chunk's primary. It is made
// when the round begins and destroyed with it; a callback that comes later finds nothing (guarded).
// The next round of the same node takes over only what others wait for: take_over().
//
//   begin()  recovering: Recovery asks all members, and settles what is in doubt
//   serve()  serving: writes of clients go from accept() down to their answer in primaryship.cc
//   end()    another node leads
//
// THE CHAIN. Every named write is sent with the name of the write before it, per receiver: what the
// primary knows the receiver to have applied last (its answer to gather, then what was sent). A
// receiver applies nothing out of that order. So two members whose last names are equal
// have applied the same writes, and a member's history is a prefix of the primary's or
// is settled by recovery.
//
// COMMIT. I9: a write is committed when every member, we included, has it durably; commits are a
// prefix. Reads at a serving primary use the store's committed view [41]: the bytes from
// before a write until it is committed. (The store keeps the old block images of undecided records,
// at most kMaxInDoubt of them). A member cannot know whether an undecided write was answered, so a
// read of such a range is redirected to the primary; ranges not in doubt are equal on all members.
//
// REPEATS. The table of a session's done writes lives in the store with the records [10]. A write
// that one member had and a new primary had not is overwritten, and then must not count as done
// there: such (session, number) pairs are "void", kept in the chunk's record, until applied again.
//
// Primaryship is large on purpose: its parts reach each other through it.
// single-thread: the chunkd loop.
#pragma once

#include <functional>
#include <memory>
#include <vector>

#include "chunkd/replication/copies/complaints.h"
#include "chunkd/replication/roles/cloning.h"
#include "chunkd/replication/roles/filling.h"
#include "chunkd/replication/roles/recovery.h"
#include "chunkd/replication/roles/room.h"
#include "chunkd/replication/roles/window.h"
#include "common/base/lifetime.h"

namespace lumeofs::replication {

class Primaryship : public SharedLifetime<Primaryship> {
public:
    Primaryship(ReplicaHost& host, ChunkReplica& replica);
    Primaryship(const Primaryship&) = delete;
    Primaryship& operator=(const Primaryship&) = delete;

    void take_over(Primaryship& before);
    void begin();
    void serve();
    void end();
    Nanos age() const { return host_.loop().now() - began_; }
    bool is_serving() const { return copy_.role() == Role::serving; }
    bool is_over() const { return over_; }

    // --- clients
    void add_facts(const ClientWrite& write, WriteFacts* facts);
    void accept(const std::shared_ptr<ClientWrite>& write);
    // A repeat of one under way: both are answered together.
    void join(const std::shared_ptr<ClientWrite>& write);
    void answer_under_way(Errc errc);
    bool has_pending_of(const std::function<bool(SessionId)>& fenced);
    // When all members have answered, and nobody lacks a copy.
    void when_checked(StatusDone done);

    // --- time and links. tick() returns false when nothing is left to wait for.
    bool tick(Nanos now);
    void peer_up(NodeId node);
    void peer_down(NodeId node);
    bool is_unsure() const;  // of a member that went after a write
    bool idle() const;
    // Our disk has a write that this node named as a primary, now or before.
    void own_durable();
    // A member ends there, as it says by another way.
    void ends_with(NodeId member, const WriteName& end);

    // --- a joiner
    void fill(NodeId joiner);
    // Metad names another one, or none, in the same epoch.
    void change_joiner(NodeId joiner);
    const std::shared_ptr<Filling>& filling() const { return filling_; }
    void filling_broke_off(Errc why);
    bool may_fill() const { return is_serving() || recovery_.is_settling(); }
    // Metad may make the joiner a member at any moment.
    bool is_joining() const { return filling_ && filling_->is_finishing(); }

    // --- for its parts
    // Names a write and gives it to our disk; send_and_answer() sends it to all others.
    Status submit(NamedWrite write, std::vector<uint32_t>* bad_blocks = nullptr);
    void send_and_answer();
    std::vector<OtherCopy>& others() { return others_; }
    OtherCopy* find(NodeId node);
    void failed(OtherCopy& other, Errc why);
    bool learn_from(const wire::ChunkGrantT* grant);
    bool learn_from_peer(const wire::ChunkGrantT* grant);
    void begin_anew();
    // If it was away: does it still have what it had answered for?
    void measure(OtherCopy& other);
    void end_checks(const Status& status);
    Window& window() { return window_; }
    ClientRequests& requests() { return requests_; }
    Recovery& recovery() { return recovery_; }
    Loss& loss() { return loss_; }
    Room& room() { return room_; }
    Cloning* cloning() { return cloning_.get(); }  // null: the chunk has no origin

private:
    // Those who wait for one write.
    struct Unanswered {
        SessionId session;
        std::vector<std::shared_ptr<ClientWrite>> waiters;
    };
    struct Sent {
        NodeId node;
        uint32_t attempt = 0;
        uint64_t number = 0;
        WriteName name;
        WriteName commit_point;
        bool relayed = false;
    };

    void send_to(OtherCopy& other, bool joiner);
    void send(OtherCopy& other,
              const NamedWrite& write,
              uint64_t number,
              bool joiner,
              wire::ReplicateT message = {});
    bool may_relay();
    bool send_relayed();  // false: the write waits for its seals
    void replicated(const Sent& sent, const RpcReply& reply);
    void lacks_writes(OtherCopy& member, const WriteName& applied);
    void advance();
    bool is_everywhere(uint64_t number);
    void answer(const std::vector<std::shared_ptr<ClientWrite>>& waiters);
    std::vector<Unanswered> release_waiters();
    void send_commit_points(Nanos now);
    bool waits_for_the_gone() const;

    ReplicaHost& host_;
    ChunkReplica& replica_;
    LocalCopy& copy_;
    ClientRequests& requests_;
    const Epoch epoch_;
    const Nanos began_ = host_.loop().now();
    bool over_ = false;
    std::vector<OtherCopy> others_;  // the members without ourselves
    Window window_;
    bool advancing_ = false;
    TakenWrites taken_;
    std::shared_ptr<Filling> filling_;
    std::unique_ptr<Cloning> cloning_;
    Loss loss_;
    Recovery recovery_;
    Room room_;
    Complaints complaints_;
    std::vector<Unanswered> unanswered_;  // named by an earlier primaryship
    std::vector<StatusDone> checks_;      // orders of metad that wait for the answers of all
};

// The code of the answer to a write or a copy; `reply` is empty if it cannot be read.
Errc open_reply(const RpcReply& rpc, wire::ReplicaReplyT* reply);

}  // namespace lumeofs::replication
