// SPDX-License-Identifier: Apache-2.0
// ClientRequests: what programs ask of one chunk here. The decision on each is write_plan.h's; this
// carries it out: answers, passes on, waits, or gives a write to the primaryship (primaryship.h).
//
// Some wait for service: for a primary that has not settled yet, too few members, room, or a copy
// that is not confirmed. Others wait for metad's word: a client's word teaches no epoch and no
// mark, since it could cut or empty the chunk on all members. When that has come a request is
// looked at anew, from the beginning.
// single-thread: the chunkd loop.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "chunkd/replication/copies/local_copy.h"

namespace lumeofs::replication {

// The key of the client, for store::Access::owner; 0 in a cluster without keys.
inline uint64_t key_of(const wire::ChunkGrantT& grant) {
    return grant.capability ? grant.capability->credential : 0;
}

struct ClientWrite {
    wire::WriteChunkT request;
    Configuration grant;
    Buffer payload;
    bool forwarded = false;  // by another chunkd
    Nanos deadline = 0;      // of the asker; 0 = none
    ChunkAnswer answer;
    std::shared_ptr<void> place;  // while it waits for service
    std::optional<Epoch> asked;   // ours when metad was asked for the configuration that it names

    store::Access access() const {
        const Use use = request.kind == wire::WriteKind::zero ? Use::change : Use::write;
        return {.chunk = ChunkId{request.grant->chunk},
                .offset = request.offset,
                .length = request.length,
                .use = use,
                .owner = key_of(*request.grant),
                .storage_class = grant.storage_class};
    }
};
struct ClientRead {
    Configuration grant;
    SessionId session;
    uint64_t key = 0;
    uint64_t offset = 0;
    uint64_t length = 0;
    bool extents = false;  // ranges instead of bytes
    bool reserved_too = false;
    bool settled = false;
    bool has_compared = false;  // it has waited for Confirmation::compare_with_primary()
    bool salted = false;        // stored checksums instead of bytes
    WriteName reached;          // the asker knows that the chunk has got so far
    Nanos deadline = 0;
    ChunkAnswer answer;
    std::optional<Epoch> asked;
};

class WaitingList {
public:
    using Task = std::function<void(bool expired)>;

    void add(Nanos deadline, Task task) { list_.emplace_back(deadline, std::move(task)); }
    size_t size() const { return list_.size(); }
    void run(bool expired);
    void expire(Nanos now);

private:
    std::deque<std::pair<Nanos, Task>> list_;
};

class ClientRequests {
public:
    ClientRequests(ReplicaHost& host, ChunkReplica& replica, LocalCopy& copy)
        : host_(host), replica_(replica), copy_(copy) {}

    void handle(const std::shared_ptr<ClientWrite>& write);
    void handle(const std::shared_ptr<ClientRead>& read);

    void answer(const ChunkAnswer& to, Errc errc, bool send_config = false) const;
    void answer_ok(const ChunkAnswer& to) const;
    // Until run_waiting(). It takes none of the places of writes under way.
    void wait(const std::shared_ptr<ClientWrite>& write);
    void run_waiting(bool expired = false);
    bool any_waits() const { return waiting_.size() != 0; }
    bool idle() const {
        return waiting_.size() + asking_.size() + settling_.size() + preparing_ == 0;
    }
    bool waits_for_others() const {
        return waiting_.size() + asking_.size() + settling_.size() != 0;
    }
    // Metad has answered about this chunk, and what it said was adopted; not ok: it could not be
    // asked. Or a newer configuration has come by another way.
    void metad_answered(const Status& status) { asking_.run(!status.is_ok()); }
    // For a message of another chunkd: `go` comes when metad has been asked about this epoch, or
    // at once if there is no need. Messages keep their order, unless too many wait.
    void after_metad(Epoch named, Task go);
    void tick(Nanos now);

private:
    template <typename Request>
    WaitingList::Task again(std::shared_ptr<Request> request);
    template <typename Request>
    void ask_metad(const std::shared_ptr<Request>& request);
    template <typename Request>
    bool prepare(const store::Access& access, const std::shared_ptr<Request>& request);
    store::ReadView view() const;
    void wait(Nanos deadline, WaitingList::Task task);
    WriteFacts facts(const ClientWrite& write) const;
    bool must_settle(const ClientRead& read) const;
    ReadFacts facts(const ClientRead& read) const;
    OwnFacts own_facts(SessionId session) const;
    void forward(const std::shared_ptr<ClientWrite>& write);
    void redirect(const ChunkAnswer& to) const;
    void serve(const ClientRead& read) const;
    wire::ChunkReplyT ok_reply() const;

    ReplicaHost& host_;
    ChunkReplica& replica_;
    LocalCopy& copy_;
    WaitingList waiting_;   // for service
    WaitingList asking_;    // for metad's word on the configuration
    WaitingList settling_;  // for a write to be decided; tried again with each tick
    size_t preparing_ = 0;  // for the disk
};

}  // namespace lumeofs::replication
