// SPDX-License-Identifier: Apache-2.0
// ControllerLease: elects the active one of several controllers, with a Lease of Kubernetes.
//
// Operations on a volume are serialised in one controller's memory, so only one may be active.
// The holder changes the Lease at each step. A standby takes it over when it has seen no change for
// 15 s, so no two clocks are compared. The holder's process exits 10 s after the start of its last
// renewal. A kernel timer does that, because the renewing thread may be blocked.
//
// is_held() is thread-safe; the rest is for one thread, and blocks.
#pragma once

#include <atomic>
#include <ctime>
#include <optional>

#include "csi/controller/kubernetes_api.h"
#include "csi/rpc/server.h"

namespace lumeofs::csi {

class ControllerLease {
public:
    static constexpr Nanos kStepInterval = 2 * kSecond;
    static constexpr Nanos kRequestTimeout = 3 * kSecond;

    ControllerLease(KubernetesApi api, const std::string& lease_namespace, std::string name);
    // Lets a standby take over at once. Requires: no operation runs any more.
    ~ControllerLease();
    ControllerLease(const ControllerLease&) = delete;
    ControllerLease& operator=(const ControllerLease&) = delete;

    Status step();                             // observes, acquires or renews
    bool is_held() const { return is_held_; }  // once true, it stays so

private:
    bool has_expired(const std::string& version);
    Status write(const std::string& holder);
    Status exit_at(const Call& end);

    const KubernetesApi api_;
    const std::string collection_, name_, identity_;
    Json lease_;  // as last read or written; null if it does not exist
    std::string seen_version_;
    Call expiry_;  // of that version
    std::optional<timer_t> timer_;
    std::atomic<bool> is_held_ = false;
};

}  // namespace lumeofs::csi
