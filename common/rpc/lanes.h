// SPDX-License-Identifier: Apache-2.0
// Lanes: the connections of many volumes inside one connection of two programs, the *trunk*.
//
// A lane is a Link like any other: it is dialled, its frames arrive in order, or it ends. So the
// rooms do for each volume what they do for one. All that the lanes of a trunk send in a batch of
// the loop leaves as one frame: a thousand groups beat in as many frames as one. A large payload is
// not copied, and leaves at once. Group 0 needs no lane.
//
// A trunk is an ordinary connection, with its login and its detours. It is made for the first lane,
// and ends some time after the last one, or when it is silent while a lane is being opened.
// single-thread: the loop.
#pragma once

#include <map>
#include <memory>
#include <string>

#include "common/base/lifetime.h"
#include "common/rpc/server.h"

namespace lumeofs {

class Lanes {
public:
    using Dialled = std::function<void(Result<std::shared_ptr<Link>>)>;
    struct Port {
        std::function<Status(const Hello&)> check;
        std::function<void(std::shared_ptr<Link>)> on_link;
    };

    Lanes(Loop& loop, Transport& transport) : loop_(loop), transport_(transport) {}
    ~Lanes() { stop(); }
    Lanes(const Lanes&) = delete;
    Lanes& operator=(const Lanes&) = delete;

    // The server with these events takes trunks too. It must not outlive this object.
    RpcServerEvents beside(RpcServerEvents events);
    void send_now();
    void stop();  // all lanes end

private:
    friend class LaneTransport;
    class Lane;
    class Trunk;
    struct Wish;
    struct Dialling {
        std::shared_ptr<Trunk> trunk;  // null: it is being made
        std::vector<std::shared_ptr<Wish>> waiting;
    };

    void connect(
        uint32_t group, const std::string& to, const Hello& own, Nanos until, Dialled done);
    void dialled(const std::string& address, Result<std::shared_ptr<Link>> link);
    void open(const std::shared_ptr<Trunk>& trunk, const std::shared_ptr<Wish>& wish);
    void accept(RpcPeer& peer, const RpcRequest& request);

    Loop& loop_;
    Transport& transport_;
    Lifetime lifetime_;
    std::map<std::string, Dialling> dialled_;
    std::vector<std::shared_ptr<Trunk>> accepted_;  // by arrival
    std::map<const RpcPeer*, Trunk*> by_peer_;      // of them; never walked
    std::map<uint32_t, std::weak_ptr<Port>> ports_;
};

// The network as one group sees it.
class LaneTransport final : public Transport {
public:
    LaneTransport(Lanes& lanes, uint32_t group) : lanes_(lanes), group_(group) {}

    uint32_t group() const { return group_; }
    void set_group(uint32_t group) { group_ = group; }  // for links that are made from now on

    void learn(const std::string& address, Role role) override {
        lanes_.transport_.learn(address, role);
    }
    void connect(const std::string& address,
                 const Hello& hello,
                 Nanos deadline,
                 Lanes::Dialled done) override;
    // Requires: a group other than 0. Its lanes come wherever the server of Lanes::beside listens.
    Result<std::unique_ptr<Listener>> listen(
        const std::string& address,
        std::function<Hello()> hello,
        std::function<Status(const Hello&)> check,
        std::function<void(std::shared_ptr<Link>)> on_link) override;
    void hold_sends(bool hold) override {
        if (group_ == 0) lanes_.transport_.hold_sends(hold);
    }
    std::vector<std::string> black_holes() const override {
        return lanes_.transport_.black_holes();
    }

private:
    Lanes& lanes_;
    uint32_t group_;
};

}  // namespace lumeofs
