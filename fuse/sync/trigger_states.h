// SPDX-License-Identifier: Apache-2.0
// When a trigger is armed, and what changes may do meanwhile (README.md). Pure.
#pragma once

#include <cstdint>

namespace lumeofs::fusefs {

enum class TriggerState : uint8_t {
    closed,  // the mount holds no changes; new ones wait
    arming,  // changes wait
    late,    // still arming; changes are committed
    armed,   // changes may return from memory
    fired,   // so they may here: the barrier begins only once the next trigger is armed
    failed   // Y1
};

enum class TriggerEvent : uint8_t {
    needed,     // by a change
    armed,      // the result of an arming
    failed,     // likewise
    timed_out,  // changes have waited long enough
    fired,      // the kernel writes the armed trigger back
    inherited,  // it writes a crashed client's trigger back
    idle,       // the mount holds no changes
    unmounted,
    retry  // the cause of a failure may have ended
};

struct TriggerStep {
    enum Action : uint8_t {
        kArm = 1,
        kAdmit = 2,  // run the waiting changes
        kSync = 4,   // run the barrier for the write-backs so far, and then answer them
        kClose = 8   // answer them at once, and close every trigger
    };
    TriggerState next = TriggerState::closed;
    unsigned actions = 0;

    bool operator==(const TriggerStep&) const = default;
};

constexpr TriggerStep step_of(TriggerState state, TriggerEvent event) {
    using State = TriggerState;
    using enum TriggerStep::Action;
    const bool is_arming = state == State::arming || state == State::late || state == State::fired;
    const unsigned admit = state == State::arming ? unsigned{kAdmit} : 0;
    const auto only_if = [state](bool applies, TriggerStep step) {
        return applies ? step : TriggerStep{state};
    };
    switch (event) {
        case TriggerEvent::needed: return only_if(state == State::closed, {State::arming, kArm});
        case TriggerEvent::armed: return only_if(is_arming, {State::armed, admit | kSync});
        case TriggerEvent::failed: return only_if(is_arming, {State::failed, admit | kSync});
        case TriggerEvent::timed_out: return only_if(state == State::arming, {State::late, kAdmit});
        case TriggerEvent::fired: return only_if(state == State::armed, {State::fired, kArm});
        case TriggerEvent::inherited: return only_if(!is_arming, {state, kSync});
        case TriggerEvent::idle: return only_if(state == State::armed, {State::closed, kClose});
        case TriggerEvent::unmounted: return {State::failed, admit | kClose};
        case TriggerEvent::retry: return only_if(state == State::failed, {State::closed});
    }
    return {state};
}

}  // namespace lumeofs::fusefs
