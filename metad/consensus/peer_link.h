// SPDX-License-Identifier: Apache-2.0
// PeerLink: the way to one other metad. Raft messages are gathered by queue() and leave with
// flush(), several in one frame; a link that is down or full drops them (the core repeats what
// matters, and is told that the peer is unreachable). Snapshot pieces are requests on the same
// link. Each direction of a pair has its own connection: answers travel on the answerer's. An
// introduction is a frame without messages; one leaves whenever the link comes up.
//
// A connection that a partition cut looks alive, and when the network is back TCP may wait as long
// again before it tries. So a link on which something was sent and nothing heard is made anew. The
// peer may hear us all the while, and its own connection be the dead one: each frame says whether
// we wait for an answer in vain, and whoever hears that makes his link anew, too.
//
// Servers change their addresses, even all at once, and the log can record that only after an
// election. A link therefore knows an address from each AddressSource, and tries the next one when
// a connection fails, falls silent or leads to another metad. Two metads that have both moved may
// lack each other's address, so a metad that reaches both passes the addresses on.
//
// PeerLinks: the links to all of them.
// single-thread: the loop.
#pragma once

#include <array>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "common/rpc/connector.h"
#include "metad/consensus/ask_first.h"
#include "metad/consensus/group.h"
#include "metad/consensus/raft_codec.h"

namespace lumeofs::consensus {

enum class AddressSource : uint8_t { membership, configuration, peer, third_party };

// Others can be sent to this HOST:PORT.
bool is_dialable(const std::string& address);

class PeerLink {
public:
    struct Env {
        Loop& loop;
        Transport& transport;
        std::function<Hello()> hello;
        std::function<Sender(NodeId to)> sender;
        std::function<Witnesses()> others;        // what introductions say of them
        std::function<Addresses()> moved;         // likewise
        std::function<void(NodeId)> unreachable;  // what was in flight may be lost
        Nanos silence = 0;  // of so long: the link is dead; heartbeats are answered long before
    };

    PeerLink(const Env& env, Prng prng, NodeId peer, const std::string& address);
    ~PeerLink();

    void queue(raft::Message message) { queue_.push_back(std::move(message)); }
    void flush();
    void introduce();
    // The peer was heard; `in_vain`: it waits for answers of ours.
    void heard(bool in_vain);
    // Now and then: reconnects where that may help.
    void watch();
    // Only entries wait here, and not too many: no vote, heartbeat or answer is held up with them.
    bool may_wait() const;
    bool waits() const { return !queue_.empty(); }
    void call_piece(const SnapshotPieceHead& head, Buffer bytes, Nanos timeout, RpcDone done);

    // News from the membership or the peer is tried at once. Other sources may be outdated.
    void learn(AddressSource source, const std::string& address);
    bool reaches(const std::string& address) const;
    uint64_t frames_sent() const { return frames_sent_; }

private:
    void send(const std::vector<raft::Message>& messages);
    bool leads_to_peer() const;
    void use_next_address();

    Env env_;
    NodeId peer_;
    std::array<std::string, 4> addresses_;  // by AddressSource; "": none
    std::vector<raft::Message> queue_;
    uint64_t frames_sent_ = 0;
    Nanos unanswered_since_ = 0;  // the first frame since the peer was heard; 0 = none
    Nanos renewed_at_ = 0;        // when this connection was made, or given up
    bool peer_waits_ = false;
    Connector connector_;  // last: its events use the rest
};

class PeerLinks {
public:
    PeerLinks(const PeerLink::Env& env, NodeId self, Prng prng)
        : env_(env), self_(self), prng_(prng) {}

    // The frame is from the metad that it names, and for this one.
    Status check(const Hello& from, const Sender& sender, NodeId to) const;
    // `is_replacement`: it has another disk than the member of that name, who may still be running.
    void heard(const Sender& sender, bool is_replacement);
    // A refused peer stands in the log once, not with every heartbeat.
    void refused(NodeId node, const Status& why);
    void accepted(NodeId node) { refused_.erase(node); }
    Sender own_sender(NodeId to) const { return env_.sender(to); }

    // A link that is there learns the address.
    void open(NodeId node, AddressSource source, const std::string& address);
    // This metad is connected to `node` at this address.
    bool reaches(NodeId node, const std::string& address) const;
    // The members that it reaches at the address they announce, if the log has another one.
    Addresses moved(const Group& group) const;
    void close_all() { links_.clear(); }
    // Nodes that left the group are kept for a while, so that they hear that they were removed.
    void close_strangers(Group& group);

    void introduce();
    void introduce_to(NodeId node);
    void watch();
    void queue(std::vector<raft::Message>& messages);  // takes them
    // True: entries wait for followers that `first` does not want to be told first.
    bool flush(const AskFirst* first = nullptr);
    void call_piece(const SnapshotPieceHead& head, Buffer bytes, Nanos timeout, RpcDone done);
    uint64_t frames_sent() const;

private:
    PeerLink* find(NodeId node) const;

    PeerLink::Env env_;
    NodeId self_;
    Prng prng_;
    std::map<NodeId, std::unique_ptr<PeerLink>> links_;
    std::set<NodeId> refused_;
    uint64_t frames_of_closed_ = 0;
};

}  // namespace lumeofs::consensus
