// SPDX-License-Identifier: Apache-2.0
// Chunkds and sessions, as far as a metad sees them. They must outlive the running loop.
// single-thread: the loop.
#pragma once

#include <array>
#include <memory>
#include <vector>

#include "common/rpc/peer.h"
#include "common/wire/messages.h"
#include "common/wire/method.h"

namespace lumeofs::leader_scale {

inline constexpr size_t kMetads = 3;

// Is connected to all metads, and follows the one that has greeted it last.
class Peer {
public:
    virtual ~Peer() = default;
    void connect(Transport& transport, Role role, size_t leader);

protected:
    Peer(Loop& loop, uint64_t number) : loop_(loop), number_(number) {}
    virtual void start() = 0;
    virtual void greeted(bool is_new_leader) = 0;
    // Repeats the request until it succeeds.
    template <typename Reply, typename Done>
    void call(Method method, const Bytes& body, Done done);
    void every_beat(const Task& task);

    Loop& loop_;
    const uint64_t number_;

private:
    std::array<std::shared_ptr<RpcPeer>, kMetads> links_;
    size_t leader_ = 0, connected_ = 0, failures_ = 0;
    Timer beats_{loop_};
};

class Chunkd final : public Peer {
public:
    Chunkd(Loop& loop, uint64_t node, const std::vector<ChunkId>& held, uint64_t capacity_chunks);
    void beat(const Task& done = {});

    std::function<void(const wire::OrderT&)> on_fill;
    uint64_t chunks;
    uint64_t joins = 0, matched_reports = 0;
    bool has_lease = false, is_dead = false;

private:
    void start() override;
    void greeted(bool is_new_leader) override;
    void obey(const wire::HeartbeatReplyT& reply);
    void report(size_t piece);

    const uint64_t total_bytes_;
    std::vector<wire::ChunkDigestT> digests_;  // of the chunks at the start
    wire::HeartbeatT next_;
    bool is_beating_ = false, is_called_ = false;
    std::vector<Task> after_beat_;
};

class Session final : public Peer {
public:
    Session(Loop& loop, uint64_t number) : Peer(loop, number) {}
    void get_attributes(InodeId ino, const Task& done);

    Nanos greeted_at = 0, attached_at = 0;

private:
    void start() override;
    void greeted(bool is_new_leader) override;
    template <typename Op>
    void ask(Op op, const std::function<void(const wire::MetaReplyT&)>& done);

    uint64_t id_ = 0, attaches_ = 0, nodes_version_ = 0;
    bool is_renewing_ = false;
};

}  // namespace lumeofs::leader_scale
