// SPDX-License-Identifier: Apache-2.0
// The simulated network: Transport between simulated processes, with latency, bandwidth and faults.
//
// A link behaves as TCP does: in order, or it ends. Where a direction is blocked (a partition, or a
// clog) frames wait and arrive late; a link whose frames waited for longer than kSendStall ends, at
// the blocked side at once, at the other one when the way is free again (half-open meanwhile). A
// dead machine's links end late or when it is back, a dead process' at once. Frames that were
// "dropped" end their link. Raft pushes between metads may besides be lost, repeated and reordered
// one by one (adversarial mode): Raft promises to bear that.
//
// With `pads`, connections open as those of TCP do, through common/rpc/path_mtu.h. A black hole
// holds up the first large frame of a link with full-size segments, and all frames behind it.
// single-thread: the simulation.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "common/auth/keys.h"
#include "common/env/transport.h"
#include "tests/support/world/sim_loop.h"

namespace lumeofs::sim {

using ProcessId = uint64_t;

struct NetworkFaults {
    Nanos latency_min = 50 * kMicrosecond;
    Nanos latency_max = 300 * kMicrosecond;
    uint32_t spike_per_10k = 0;  // a frame that takes up to spike_max longer (with all behind it)
    Nanos spike_max = 0;
    uint32_t reset_per_100k = 0;  // a frame that ends its link instead of arriving
    uint32_t raft_lost_per_1k = 0;
    uint32_t raft_repeated_per_1k = 0;
    uint32_t raft_reordered_per_1k = 0;
};

// A test's decision about one frame on its way.
struct Fate {
    bool lost = false;  // its link goes on all the same, as if the sender had not answered
    Nanos late = 0;     // frames that are sent later overtake it
};

class SimNetwork {
public:
    struct Side;
    struct Port;

    explicit SimNetwork(World& world) : world_(world), random_(world.random.fork("network")) {}
    ~SimNetwork();

    std::unique_ptr<Transport> transport(ProcessId process, Loop& loop);

    NetworkFaults faults;
    bool pads = false;  // once set, it must stay so
    // These processes are of the next release: they offer one more revision of the protocol.
    std::set<ProcessId> newer;
    // Of each process, in a cluster with keys. Secrets are compared, and nothing is encrypted.
    std::map<ProcessId, std::shared_ptr<auth::Keys>> keys;
    std::map<ProcessId, std::string> origins;  // overrides the address that a process dials from
    // Sees every frame that is sent, and may change it.
    std::function<Fate(ProcessId from, ProcessId to, Frame& frame)> inspect;
    void block(ProcessId from, ProcessId to) { blocked_.insert({from, to}); }
    void unblock(ProcessId from, ProcessId to);
    bool is_blocked(ProcessId from, ProcessId to) const { return blocked_.contains({from, to}); }
    // An MTU black hole in one direction. Requires: pads.
    void lose_large_packets(ProcessId from, ProcessId to, bool loses = true);
    // Every frame takes so much longer on this way; 0: no more.
    void slow(ProcessId from, ProcessId to, Nanos delay) { slow_[{from, to}] = delay; }
    // Gives each process an interface of this rate in each direction, which its links share
    // equally. Frames queue when it is saturated.
    void limit_interfaces(uint64_t bytes_per_second) { interface_rate_ = bytes_per_second; }
    // The same for one process. The others keep their rate, or have no limit.
    void limit_interface(ProcessId process, uint64_t bytes_per_second) {
        own_rates_[process] = bytes_per_second;
    }
    void heal();
    // Ends all links between two processes, or all of one.
    void reset_links(ProcessId a, ProcessId b);
    // The process is gone. `silently`: its machine lost power, the others learn late.
    void process_died(ProcessId process, bool silently);
    uint64_t faults_fired() const { return fired_; }
    uint64_t frames() const { return frames_; }

private:
    friend class SimTransport;
    friend class SimLink;
    friend class SimListener;
    using SidePtr = std::shared_ptr<Side>;

    Hello as_said_by(ProcessId process, Hello hello) const;
    std::optional<auth::Pass> log_in(ProcessId from, const std::string& address, Hello* hello);
    Status let_in(ProcessId listener,
                  const Hello& own,
                  const Hello& caller,
                  const std::optional<auth::Pass>& pass,
                  const std::string& from);
    Nanos latency();
    Nanos transmit_time(ProcessId process, uint64_t bytes) const;
    Nanos slowness(ProcessId from, ProcessId to) const;
    bool passes(const Side& to, uint64_t bytes) const;
    void resume(ProcessId from, ProcessId to);
    void accept(const SidePtr& near,
                const std::shared_ptr<Port>& port,
                const std::function<Status()>& admit);
    void send(const SidePtr& from, const SidePtr& to, Frame frame, uint64_t bytes);
    void deliver(const SidePtr& to, Nanos when, Frame frame, uint64_t bytes);
    void transmit(const SidePtr& to);
    void arrive(const SidePtr& to, Frame frame, uint64_t bytes);
    void hand_over(const SidePtr& to, Frame frame, uint64_t bytes);
    void close_side(const SidePtr& side, std::string why);
    void close_both(const SidePtr& side, const std::string& why);
    void remember(const SidePtr& a, const SidePtr& b);
    void dial(ProcessId from,
              Loop& loop,
              const std::string& address,
              Hello hello,
              Nanos deadline,
              int segment_bytes,
              std::function<void(Result<std::shared_ptr<Link>>)> done);

    World& world_;
    Prng random_;
    std::set<std::pair<ProcessId, ProcessId>> blocked_;
    std::set<std::pair<ProcessId, ProcessId>> black_holes_;
    std::map<std::pair<ProcessId, ProcessId>, Nanos> slow_;
    std::map<std::string, std::shared_ptr<Port>> ports_;
    std::vector<std::weak_ptr<Side>> sides_;                    // in order of making
    std::map<std::pair<NodeId, uint64_t>, ProcessId> holders_;  // by node and credential
    struct Interface {
        Nanos sends_until = 0;
        Nanos receives_until = 0;
    };
    std::map<ProcessId, Interface> interfaces_;
    std::map<ProcessId, uint64_t> own_rates_;
    uint64_t interface_rate_ = 0;  // 0: unlimited
    uint64_t fired_ = 0;
    uint64_t frames_ = 0;
};

}  // namespace lumeofs::sim
