// SPDX-License-Identifier: Apache-2.0
// Acknowledged: a change that every client must see from now on (I7). It may be lost with its
// client, so a stale result counts as a violation only once the change has been synced.
// single-thread: the simulation.
#pragma once

#include <memory>
#include <string>
#include <utility>

#include "tests/support/world/cluster.h"

namespace lumeofs::sim {

class Acknowledged {
public:
    explicit Acknowledged(uint64_t value) : value_(value) {}

    uint64_t value() const { return value_; }
    void missed(Cluster& cluster, std::string violation) {
        violation_ = std::move(violation);
        if (synced_) cluster.fail(violation_);
    }
    void synced(Cluster& cluster) {
        synced_ = true;
        if (!violation_.empty()) cluster.fail(violation_);
    }

private:
    uint64_t value_;
    bool synced_ = false;
    std::string violation_;
};

using AcknowledgedPtr = std::shared_ptr<Acknowledged>;

}  // namespace lumeofs::sim
