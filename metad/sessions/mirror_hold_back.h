// SPDX-License-Identifier: Apache-2.0
// MirrorHoldBack: requests that wait while a mirror applies a cut, so that no client sees a part of
// it (M1 in metad/service/mirror_service.h).
// single-thread: the metad loop.
#pragma once

#include <utility>
#include <vector>

#include "metad/namespace/records/write_fence.h"
#include "metad/sessions/state/clients.h"

namespace lumeofs::metad {

class MirrorHoldBack {
public:
    explicit MirrorHoldBack(const LeaderCore& leader) : leader_(leader) {}

    // True: a cut is being applied, and `again` is called after that.
    template <typename Again>
    bool defers(Again again) {
        if (!record::MirrorApplying::exists(leader_.records())) return false;
        held_back_.emplace_back(std::move(again));
        return true;
    }
    void let_through() {
        for (const Task& again : std::exchange(held_back_, {})) again();
    }

private:
    const LeaderCore& leader_;
    std::vector<Task> held_back_;
};

}  // namespace lumeofs::metad
