// SPDX-License-Identifier: Apache-2.0
// Metads: the connections of a program to all metads that it has heard of, and the search for
// the leader among them. Clients and chunkds ask to_ask(), and say here what came of it.
//
// A metad has an index here, for good. It may be named otherwise by others than in our
// configuration, so it is known by its address or by the number that it says itself.
// single-thread: the loop.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "common/rpc/connector.h"

namespace lumeofs {

struct MetadsEvents {  // any may be empty
    std::function<void(size_t at)> on_up;
    std::function<void(size_t at, uint64_t link)> on_down;  // the link that has ended
    std::function<void(size_t at, const RpcPush&)> on_push;
};

// Is this the word of the leader, good or bad? Else the same request is sent again, maybe to
// another metad.
bool is_answer(Errc code);

class Metads {
public:
    Metads(Loop& loop,
           Transport& transport,
           Prng prng,
           std::function<Hello()> hello,
           MetadsEvents events);

    // Connects to these, and from then on to each that is learnt.
    void start(const std::vector<std::string>& addresses);
    void stop();
    void reconnect();  // to all

    size_t size() const { return metads_.size(); }
    Connector& operator[](size_t at) const { return *metads_[at].connector; }
    const std::string& address(size_t at) const { return metads_[at].connector->address(); }
    uint64_t link(size_t at) const { return metads_[at].link; }  // a number; 0 = down
    // Whom a refusal or a list of nodes names. Nothing: it said too little, or there are too many.
    std::optional<size_t> learn(uint64_t node, const std::string& address);

    // Why they do not let this program in; "" if one does, or none has refused. Anybody can forge
    // it [92].
    std::string refusal() const;

    // --- the search
    // The one that is guessed to lead, if it is up; else the next one in a circle. None: all are
    // down.
    std::optional<size_t> to_ask() const;
    std::optional<size_t> guess() const { return guess_; }
    void guess(std::optional<size_t> at) { guess_ = at; }
    // This one has had its turn.
    void pass(size_t at);

private:
    struct Metad {
        std::unique_ptr<Connector> connector;
        uint64_t link = 0;
        std::string refusal = {};  // of the last try
    };
    size_t add(const std::string& address);

    Loop& loop_;
    Transport& transport_;
    Prng prng_;
    const std::function<Hello()> hello_;
    const MetadsEvents events_;
    std::vector<Metad> metads_;
    uint64_t last_link_ = 0;
    std::optional<size_t> guess_;
    size_t next_ = 0;  // in the circle
};

}  // namespace lumeofs
