// SPDX-License-Identifier: Apache-2.0
#include "fuse/sync/trigger_states.h"

#include <doctest/doctest.h>

#include <map>
#include <utility>

namespace lumeofs::fusefs {

TEST_CASE("trigger states: each event takes the listed step, or has no effect") {
    using S = TriggerState;
    using E = TriggerEvent;
    using enum TriggerStep::Action;
    const std::map<std::pair<S, E>, TriggerStep> steps = {
        {{S::closed, E::needed}, {S::arming, kArm}},
        {{S::closed, E::inherited}, {S::closed, kSync}},
        {{S::closed, E::unmounted}, {S::failed, kClose}},
        {{S::arming, E::armed}, {S::armed, kAdmit | kSync}},
        {{S::arming, E::failed}, {S::failed, kAdmit | kSync}},
        {{S::arming, E::timed_out}, {S::late, kAdmit}},
        {{S::arming, E::unmounted}, {S::failed, kAdmit | kClose}},
        {{S::late, E::armed}, {S::armed, kSync}},
        {{S::late, E::failed}, {S::failed, kSync}},
        {{S::late, E::unmounted}, {S::failed, kClose}},
        {{S::armed, E::fired}, {S::fired, kArm}},
        {{S::armed, E::inherited}, {S::armed, kSync}},
        {{S::armed, E::idle}, {S::closed, kClose}},
        {{S::armed, E::unmounted}, {S::failed, kClose}},
        {{S::fired, E::armed}, {S::armed, kSync}},
        {{S::fired, E::failed}, {S::failed, kSync}},
        {{S::fired, E::unmounted}, {S::failed, kClose}},
        {{S::failed, E::inherited}, {S::failed, kSync}},
        {{S::failed, E::retry}, {S::closed, 0}},
        {{S::failed, E::unmounted}, {S::failed, kClose}},
    };
    for (int state = 0; state <= static_cast<int>(S::failed); ++state) {
        for (int event = 0; event <= static_cast<int>(E::retry); ++event) {
            CAPTURE(state);
            CAPTURE(event);
            const std::pair key(static_cast<S>(state), static_cast<E>(event));
            const TriggerStep wanted = steps.contains(key) ? steps.at(key) : TriggerStep{key.first};
            CHECK(step_of(key.first, key.second) == wanted);
        }
    }
}

}  // namespace lumeofs::fusefs
