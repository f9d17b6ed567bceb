// SPDX-License-Identifier: Apache-2.0
#include "common/admin/shutdown_wait.h"

#include <algorithm>
#include <utility>

#include "common/base/log.h"
#include "common/base/words.h"

namespace lumeofs {
namespace {

constexpr Nanos kAskLeaderEvery = kSecond / 4;
constexpr Nanos kRecheckNeedEvery = 2 * kSecond;  // it makes the leader poll other servers
constexpr Nanos kDeparturePatience = 6 * kSecond;
constexpr Nanos kLeaderlessPatience = 15 * kSecond;

}  // namespace

void ShutdownWait::begin(std::string name,
                         const std::vector<std::string>& metads,
                         ShutdownLimits limits,
                         Task stop) {
    if (limits.total == 0) return stop();
    router_.add("GET /login/stopping", Right::view, [](const ApiRequest&, const ApiDone& done) {
        done({200, {{"stopping", true}}});
    });
    name_ = std::move(name);
    for (const std::string& address : metads) metads_.try_emplace(address);
    stop_ = std::move(stop);
    limits_ = limits;
    began_at_ = leader_heard_at_ = loop_.now();
    deadline_ = began_at_ + limits.for_any_mount;
    timer_.repeat(kAskLeaderEvery, [this] { tick(); });
    tick();
}

void ShutdownWait::tick() {
    const Nanos now = loop_.now();
    if (now >= deadline_) {
        LFS_LOG(warn, "the wait for mounts has reached its limit: {}", reason_);
        return finish(0);
    }
    if (now - leader_heard_at_ >= kLeaderlessPatience) {
        LFS_LOG(info, "no leader responds: not waiting for mounts");
        return finish(0);
    }
    const ApiRequest request{
        "GET", "/login/departure", {{"node", name_}, {"needed", now < recheck_at_}}};
    for (auto& [address, metad] : metads_) {
        if (std::exchange(metad.is_asked, true)) continue;
        asker_.ask(address,
                   request,
                   kDeparturePatience,
                   std::bind_front(&ShutdownWait::on_answer, this, address));
    }
}

void ShutdownWait::on_answer(const std::string& address, const ApiAnswer& answer) {
    if (!stop_) return;
    Metad& metad = metads_.at(address);
    metad.is_asked = false;
    const bool is_follower = answer.error_code() == "no_leader";
    metad.failures = answer.is_ok() || is_follower ? 0 : metad.failures + 1;
    if (!answer.is_ok()) {
        const std::string leader = answer.json["leader_address"].text();
        if (!leader.empty()) metads_.try_emplace(leader);
        // One follower alone cannot elect a leader.
        const auto left =
            std::ranges::count_if(metads_, [](const auto& one) { return one.second.failures < 3; });
        if (left == 0 || (left == 1 && is_follower && metads_.size() > 1)) finish(0);
        return;
    }
    leader_heard_at_ = loop_.now();
    const bool is_extended = answer.json["host_stopping"].flag();
    const Nanos latest = is_extended ? began_at_ + limits_.total : deadline_;
    deadline_ = std::min(loop_.now() + limits_.for_any_mount, latest);
    // The delay lets the other waiting servers get this answer too, before the majority is gone.
    if (answer.json["may_stop"].flag()) return finish(reason_.empty() ? 0 : 2 * kAskLeaderEvery);
    std::string reason = answer.json["reason"].text();
    if (reason.empty()) return;
    if (is_extended) reason += "; a client's host is shutting down";
    recheck_at_ = loop_.now() + kRecheckNeedEvery;
    if (std::exchange(reason_, reason) != reason)
        LFS_LOG(info,
                "delaying the shutdown by up to {}: {}",
                time_text(std::max<Nanos>(0, latest - loop_.now())),
                reason);
}

void ShutdownWait::finish(Nanos delay) { timer_.start(delay, std::exchange(stop_, nullptr)); }

}  // namespace lumeofs
