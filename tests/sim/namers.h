// SPDX-License-Identifier: Apache-2.0
// Namers: programs that change names in bursts, and programs that look at them, through a model of
// the kernel. Each client has a *writer* with names of its own, in directories that are mostly its
// own too, and a *watcher*. NameHistory judges both. A Nester works beside them.
//
//   N4  After a sync the leader has the attributes that were shown from memory.
//   N7  No number is made twice, also not after a loss.
//   N8  What a host makes is not older than anything that it has seen.
//
// single-thread: the simulation.
#pragma once

#include <memory>
#include <set>
#include <vector>

#include "tests/sim/name_history.h"
#include "tests/sim/swapper.h"
#include "tests/sim/workload.h"

namespace lumeofs::sim {

class Namers {
public:
    Namers(Cluster& cluster, const Shared& shared, uint64_t seed);
    ~Namers();

    void tick();
    void finish() { finishing_ = true; }
    std::string unfinished() const;            // "": all have ended
    std::vector<InodeId> directories() const;  // with the nests

private:
    class Writer;
    class Watcher;
    struct Host;
    using Name = NameKernel::Name;

    Name any_name(size_t writer, Prng& random) const;
    void provoke(size_t writer, const Name& name);
    void look_into(const NameKernel& kernel, size_t client);

    Cluster& cluster_;
    const Shared& shared_;
    Prng random_;
    // The seed's own mix.
    const uint64_t abroad_;  // of 100 changes are in any directory
    const Nanos watch_pause_;
    const bool expires_;

    bool finishing_ = false;
    std::vector<InodeId> directories_;
    std::set<InodeId> made_;
    SwapBook swaps_;
    std::vector<std::shared_ptr<NameHistory>> histories_;
    std::vector<std::unique_ptr<Host>> hosts_;
};

}  // namespace lumeofs::sim
