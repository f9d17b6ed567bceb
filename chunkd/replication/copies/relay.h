// SPDX-License-Identifier: Apache-2.0
// Passes large payloads from member to member, so that a primary's link carries each byte once.
//
//   W1  Only the bytes take that path. Each member gets the write's name and checksums from the
//       primary and acknowledges to the primary, so I9 and recovery are unchanged.
//   W2  With keys, a member accepts relayed bytes only under the primary's seal.
//   W3  A failed relay counts against nobody: the primary sends the payload itself.
//
// single-thread: the chunkd loop.
#pragma once

#include <map>
#include <optional>
#include <tuple>

#include "chunkd/replication/copies/other_copy.h"

namespace lumeofs::replication {

class Relay {
public:
    static constexpr uint64_t kMinBytes = 256 << 10;

    Relay(ReplicaHost& host, Loop& loop) : host_(host), loop_(loop) {}

    // --- as a primary
    void note_support(NodeId node) { usable_from_.try_emplace(node, 0); }
    void forget(NodeId node) { usable_from_.erase(node); }  // until it answers again
    void suspend(NodeId node);
    bool is_supported(NodeId node) const { return usable_from_.contains(node); }
    bool may_use(NodeId node) const;
    // One for each member of a chain but the first, so that none knows the key of another.
    struct Seals {
        std::vector<Bytes> by_position;
        bool ready = false;
    };
    // If they are not ready at once, `then` follows.
    std::shared_ptr<Seals> seal(const Buffer& payload, size_t members, Task then) const;
    // The relay fields of the message to one member of the chain.
    static wire::ReplicateT route(const std::vector<OtherCopy>& chain,
                                  size_t position,
                                  const Seals& seals);

    // --- as a member
    void pass_on(const wire::ReplicateT& message, const Buffer& payload);
    void receive(NodeId sender, const wire::ReplicateT& message, Buffer payload);
    // The payload of a message that arrived at `since`. Errc::again: the primary must send it.
    // Nothing: it may still come, and `retry` follows.
    std::optional<Result<Buffer>> take(const wire::ReplicateT& message,
                                       Nanos since,
                                       const Task& retry);

private:
    using Key = std::tuple<NodeId, ChunkId, WriteName>;
    struct Received {
        Buffer payload;
        Nanos time = 0;
        Bytes verified_seal = {};
        bool is_forged = false;
    };
    struct Sender {
        Nanos delivered = 0, failed = 0;
    };

    void verify(const Key& key, const Bytes& seal, const Task& retry);
    void watch();

    ReplicaHost& host_;
    Loop& loop_;
    std::map<NodeId, Nanos> usable_from_;
    std::map<NodeId, Sender> senders_;
    std::map<Key, Received> received_;
    uint64_t received_bytes_ = 0;
    std::multimap<Key, Task> waiting_;
    Timer timer_{loop_};
};

}  // namespace lumeofs::replication
