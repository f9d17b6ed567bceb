// SPDX-License-Identifier: Apache-2.0
#include "fuse/serving/signalled_calls.h"

#include <algorithm>
#include <vector>

namespace lumeofs::fusefs {
namespace {

constexpr Nanos kInspectSignalsEvery = kSecond / 4;
// The loop waits for each inspection, so many calls are inspected less often.
constexpr Nanos kPausePerSignalledCall = 5 * kMillisecond;

}  // namespace

void SignalledCalls::add(const Request& request) {
    const client::Caller& caller = request.caller();
    // An unidentified caller could otherwise never be killed.
    const bool ends = request.facts().waits_for_lock || client::is_unidentified(caller.pid);
    calls_.try_emplace(caller.op, Call{caller.pid, ends});
    if (ends && !interruption_.running()) interruption_.start(0, [this] { interrupt_ending(); });
    schedule_inspection();
}

void SignalledCalls::remove(const Request& request) {
    if (calls_.erase(request.caller().op) != 0 && calls_.empty()) clear();
}

void SignalledCalls::clear() {
    calls_.clear();
    inspection_.stop();
    interruption_.stop();
}

void SignalledCalls::schedule_inspection() {
    if (calls_.empty() || inspection_.running()) return;
    const Nanos pause = static_cast<Nanos>(calls_.size()) * kPausePerSignalledCall;
    inspection_.start(std::max(pause, kInspectSignalsEvery), [this] { inspect(); });
}

void SignalledCalls::inspect() {
    for (auto& [op, call] : calls_) call.ends = call.ends || is_asked_to_end(call.thread);
    interrupt_ending();
    schedule_inspection();
}

// A request can have several steps, so it is interrupted again each time.
void SignalledCalls::interrupt_ending() {
    std::vector<client::OpId> ending;
    for (const auto& [op, call] : calls_) {
        if (call.ends) ending.push_back(op);
    }
    for (const client::OpId op : ending) vfs_.interrupt(op);
}

}  // namespace lumeofs::fusefs
