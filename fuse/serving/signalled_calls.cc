// SPDX-License-Identifier: Apache-2.0
#include "fuse/serving/signalled_calls.h"

#include <vector>

namespace lumeofs::fusefs {
namespace {

constexpr Nanos kInspectSignalsEvery = kSecond / 4;

}  // namespace

void SignalledCalls::add(const Request& request) {
    const client::Caller& caller = request.caller();
    // An unidentified caller could otherwise never be killed.
    const bool ends = request.facts().waits_for_lock || client::is_unidentified(caller.pid);
    calls_.try_emplace(caller.op, Call{caller.pid, ends});
    if (ends || !timer_.running())
        timer_.start(ends ? 0 : kInspectSignalsEvery, [this] { inspect(); });
}

void SignalledCalls::remove(const Request& request) {
    if (calls_.erase(request.caller().op) != 0 && calls_.empty()) timer_.stop();
}

// A request can have several steps, so it is interrupted again each time.
void SignalledCalls::inspect() {
    timer_.start(kInspectSignalsEvery, [this] { inspect(); });
    std::vector<client::OpId> ending;
    for (auto& [op, call] : calls_) {
        call.ends = call.ends || is_asked_to_end(call.thread);
        if (call.ends) ending.push_back(op);
    }
    for (const client::OpId op : ending) vfs_.interrupt(op);
}

}  // namespace lumeofs::fusefs
