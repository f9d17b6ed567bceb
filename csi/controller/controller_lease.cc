// SPDX-License-Identifier: Apache-2.0
#include "csi/controller/controller_lease.h"

#include <fmt/format.h>
#include <unistd.h>

#include <csignal>
#include <utility>

#include "common/base/log.h"
#include "common/base/text.h"
#include "common/env/daemon.h"

namespace lumeofs::csi {
namespace {

constexpr Nanos kLeaseDuration = 15 * kSecond;
constexpr Nanos kLeaseRenewDeadline = 10 * kSecond;

[[noreturn]] void exit_without_lease(int /*signal*/) {
    constexpr std::string_view kText = "lumeofs-csi: the controller has lost its Lease\n";
    [[maybe_unused]] const ssize_t written = write(STDERR_FILENO, kText.data(), kText.size());
    _exit(kExitFailure);
}

}  // namespace

// A restarted container has the same host name, but must not count as the holder.
ControllerLease::ControllerLease(KubernetesApi api,
                                 const std::string& lease_namespace,
                                 std::string name)
    : api_(std::move(api)),
      collection_("/apis/coordination.k8s.io/v1/namespaces/" + lease_namespace + "/leases"),
      name_(std::move(name)),
      identity_(fmt::format("{}_{:016x}", host_name(), system_random())) {}

ControllerLease::~ControllerLease() {
    if (is_held_ && lease_["spec"]["holderIdentity"].text() == identity_)
        ignore(write(""), "the Lease then expires");
    if (timer_) timer_delete(*timer_);
}

Status ControllerLease::step() {
    const Call end = Call::lasting(kLeaseRenewDeadline);
    LFS_ASSIGN(const ApiAnswer found, api_.send("GET", collection_ + "/" + name_));
    if (found.status != 404) LFS_TRY(KubernetesApi::check(found, "read the Lease " + name_));
    lease_ = found.is_ok() ? found.json : Json();
    const std::string holder = lease_["spec"]["holderIdentity"].text();
    const bool is_foreign = !holder.empty() && holder != identity_;
    if (is_held_ && is_foreign) exit_without_lease(0);
    // A Lease that somebody has deleted may still have a holder.
    if (!is_held_ && (is_foreign || lease_.is_null())) {
        if (is_foreign && seen_version_.empty())
            LFS_LOG(info, "standing by: {} is the active controller", excerpt(holder));
        if (!has_expired(lease_["metadata"]["resourceVersion"].text())) return {};
    }
    LFS_TRY(write(identity_));
    LFS_TRY(exit_at(end));
    if (!is_held_.exchange(true)) LFS_LOG(info, "this controller is now the active one");
    return {};
}

bool ControllerLease::has_expired(const std::string& version) {
    if (std::exchange(seen_version_, version) != version) expiry_ = Call::lasting(kLeaseDuration);
    return expiry_.time_left() == 0;
}

// The API server refuses it if the Lease has changed since it was read.
Status ControllerLease::write(const std::string& holder) {
    const bool exists = !lease_.is_null();
    Json metadata = exists ? lease_["metadata"] : Json::object().set("name", name_);
    // An update that changes nothing would keep the resourceVersion.
    metadata.set("annotations",
                 Json::object().set("csi.lumeofs/renewal", std::to_string(system_random())));
    const Json next = {
        {"apiVersion", "coordination.k8s.io/v1"},
        {"kind", "Lease"},
        {"metadata", metadata},
        {"spec", {{"holderIdentity", holder}, {"leaseDurationSeconds", kLeaseDuration / kSecond}}}};
    LFS_ASSIGN(const ApiAnswer written,
               exists ? api_.send("PUT", collection_ + "/" + name_, next)
                      : api_.send("POST", collection_, next));
    LFS_TRY(KubernetesApi::check(written, "write the Lease " + name_));
    lease_ = written.json;
    return {};
}

// The signal needs a handler: the first process of a container ignores it otherwise.
Status ControllerLease::exit_at(const Call& end) {
    if (!timer_) {
        sigevent event = {};
        event.sigev_notify = SIGEV_SIGNAL;
        event.sigev_signo = SIGRTMIN;
        std::signal(SIGRTMIN, exit_without_lease);
        timer_t timer = {};
        if (timer_create(CLOCK_BOOTTIME, &event, &timer) != 0)
            return Status(Errc::io, "cannot create the timer of the Lease");
        timer_ = timer;
    }
    const Nanos left = end.time_left();
    if (left == 0) return Status(Errc::timeout, "the Lease was written too late");
    const itimerspec when = {{}, {left / kSecond, left % kSecond}};
    if (timer_settime(*timer_, 0, &when, nullptr) == 0) return {};
    return Status(Errc::io, "cannot set the timer of the Lease");
}

}  // namespace lumeofs::csi
