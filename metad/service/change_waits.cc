// SPDX-License-Identifier: Apache-2.0
#include "metad/service/change_waits.h"

#include <algorithm>
#include <utility>

namespace lumeofs::metad {

constexpr size_t kChangeWaitsMax = 16'384;

bool ChangeWaits::is_full() const { return waiting_.size() >= kChangeWaitsMax; }

void ChangeWaits::wait(Nanos deadline, Task then) {
    if (waiting_.empty()) seen_ = leader_.state.change_log_head().last;
    const auto added = waiting_.emplace(deadline, std::move(then));
    if (added == waiting_.begin())
        deadline_timer_.start(deadline - leader_.loop.now(), [this] { end_overdue(); });
}

void ChangeWaits::check() {
    if (waiting_.empty() || wake_timer_.running() || leader_.state.change_log_head().last == seen_)
        return;
    wake_timer_.start(std::max<Nanos>(quiet_until_ - leader_.loop.now(), 0), [this] {
        quiet_until_ = leader_.loop.now() + kInterval;
        for (const auto& [deadline, then] : std::exchange(waiting_, {})) then();
    });
}

void ChangeWaits::end_overdue() {
    const Nanos now = leader_.loop.now();
    while (!waiting_.empty() && waiting_.begin()->first <= now)
        waiting_.extract(waiting_.begin()).mapped()();
    if (!waiting_.empty())
        deadline_timer_.start(waiting_.begin()->first - now, [this] { end_overdue(); });
}

}  // namespace lumeofs::metad
