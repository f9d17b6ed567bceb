// SPDX-License-Identifier: Apache-2.0
// NameHistory: the states that one program's names have gone through, and what was seen of them.
//
//   I7, N10  Whoever looks sees the state of the last answered change, or of a later one.
//   N3       After a loss one of the states is left: no older than the last fsync, nor than
//            anything that another client has seen.
//   N9       There a file that has replaced a name, or got a second one, is as long as it was.
//
// A look is judged at the end: its program's client may have lost changes, and not know it yet.
// Guarded by its owner.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "tests/sim/name_kernel.h"

namespace lumeofs::sim {

class NameHistory {
public:
    struct File {
        uint32_t mode = 0;
        uint64_t size = 0;
        bool whole = false;  // N9
    };
    struct State {
        std::map<NameKernel::Name, InodeId> names;  // kUnknown: what is being made
        std::map<InodeId, File> files;
    };
    static constexpr InodeId kUnknown{UINT64_MAX};
    // At a name (`ino` 0: it is not there); or without a name at a file.
    struct Look {
        NameKernel::Name name;
        InodeId ino;
        File file = {};
        bool by_other = false;
        size_t first = 0;  // answered() when it began
        size_t last = 0;
        Nanos at = 0;
        size_t first_if_lost = 0;
    };

    explicit NameHistory(State start) : states_{std::move(start)} {}

    const State& now() const { return states_[answered_]; }
    size_t answered() const { return answered_; }
    void begin(State next) { states_.push_back(std::move(next)); }
    void end(InodeId made = {});
    // The writer's leases have expired: others may miss its unsynced changes until their replay.
    void expired() { expired_ = true; }
    void synced() {
        synced_ = answered_;
        expired_ = false;
    }
    void seen(Look look);

    // The violation, or "". `lost`: the client may have lost changes.
    std::string check(const State& found, bool lost) const;

private:
    static bool shows(const State& state, const Look& look, bool with_size);
    static bool is_left(const State& state, const State& found, bool lost);
    bool any_shows(size_t first, size_t last, const Look& look, bool with_size) const;

    std::vector<State> states_;
    size_t answered_ = 0;
    size_t synced_ = 0;
    std::vector<Look> looks_;
    bool expired_ = false;
};

}  // namespace lumeofs::sim
