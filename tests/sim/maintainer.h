// SPDX-License-Identifier: Apache-2.0
// Maintainer: the administrator of `--faults maintenance`.
//
// It stops and starts the cluster. A client whose confirmation the leader has accepted would lose
// nothing with its host (H2). From the answer "stopped" until the next start, that holds for every
// client with a session. It also adds export rules, which makes every client attach again. Each
// leader must have all rules that were acknowledged (X1).
// single-thread: the simulation.
#pragma once

#include <functional>
#include <set>
#include <string>

#include "tests/support/world/cluster.h"

namespace lumeofs::sim {

class Maintainer {
public:
    Maintainer(Cluster& cluster, uint64_t seed)
        : cluster_(cluster), random_(Prng(seed).fork("maintainer")) {}

    void tick();
    void finish() { finishing_ = true; }
    std::string unfinished() const { return phase_ == Phase::running ? "" : "cluster start; "; }

private:
    enum class Phase : uint8_t { running, stopping, stopped, starting };

    // Does nothing while the leader owes an answer, so that no order overtakes another.
    void order(const ApiRequest& request, const std::function<void(const Json&)>& on_success);
    void begin_stop();
    void on_stopped();
    void check_confirmations();
    void visit_exports();

    Cluster& cluster_;
    Prng random_;
    Phase phase_ = Phase::running;
    Nanos next_order_at_ = 0, start_at_ = 0;
    uint64_t term_ = 0;  // of the last order
    bool awaits_answer_ = false;
    bool finishing_ = false;
    std::set<SessionId> sessions_at_stop_;
    std::set<std::string> networks_;  // of the acknowledged rules
};

}  // namespace lumeofs::sim
