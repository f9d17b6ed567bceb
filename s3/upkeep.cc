// SPDX-License-Identifier: Apache-2.0
#include "s3/upkeep.h"

#include <condition_variable>

#include "common/admin/admin_client.h"
#include "common/base/log.h"
#include "common/base/release.h"
#include "common/base/text.h"
#include "common/env/daemon.h"
#include "s3/calls/failure.h"
#include "s3/store/store.h"

namespace lumeofs::s3 {
namespace {

constexpr Nanos kReportInterval = 5 * kSecond;
constexpr Nanos kFirstExpiryDelay = 60 * kSecond;
constexpr Nanos kExpiryInterval = 3'600 * kSecond;

// False: the thread is to stop.
bool wait_for_turn(const std::stop_token& stop, Nanos delay) {
    std::mutex mutex;
    std::unique_lock lock(mutex);
    std::condition_variable_any().wait_for(
        lock, stop, std::chrono::nanoseconds(delay), [] { return false; });
    return !stop.stop_requested();
}

}  // namespace

Upkeep::Upkeep(Gateway& gateway) : gateway_(gateway) {
    report(false);
    reporting_ = std::jthread([this](const std::stop_token& stop) {
        while (wait_for_turn(stop, kReportInterval)) {
            gateway_.keys.maintain();
            report(false);
        }
        report(true);
    });
    expiring_ = std::jthread([this](const std::stop_token& stop) {
        const Nanos expiry = gateway_.options.upload_expiry;
        for (Nanos delay = kFirstExpiryDelay; wait_for_turn(stop, std::min(delay, expiry));
             delay = kExpiryInterval) {
            if (const Status status = expire_uploads(stop); !status.is_ok())
                LFS_LOG(warn, "cannot expire uploads: {}", describe_failure(status).message);
        }
    });
}

void Upkeep::report(bool is_stopping) {
    const Nanos expiry = gateway_.statistics.certificate_expiry;
    const Json arguments = {{"host", host_name()},
                            {"url", gateway_.options.url()},
                            {"release", own_release().name},
                            {"stopping", is_stopping},
                            {"certificate_expiry_seconds", expiry / kSecond}};
    const ApiAnswer answer =
        gateway_.keys.admin()->ask_leader({"POST", "/login/gateway", arguments});
    gateway_.statistics.is_cluster_reachable = answer.is_ok();
    const std::string cause = answer.is_ok() ? "" : answer.error_text();
    if (std::exchange(last_error_, cause) == cause) return;
    if (answer.is_ok()) {
        LFS_LOG(info, "the cluster is available again");
    } else {
        LFS_LOG(warn, "cannot use the cluster: {}", escape_controls(cause));
    }
}

// A failure with one key does not stop the others.
Status Upkeep::expire_uploads(const std::stop_token& stop) {
    const auto expire = [this](const AccessKey& key) -> Status {
        LFS_ASSIGN(auto connection, gateway_.keys.connect_briefly(key));
        LFS_ASSIGN(const uint64_t count,
                   store::Store(std::move(connection)).expire_uploads(uploads_));
        gateway_.statistics.expired_uploads += count;
        return {};
    };
    LFS_ASSIGN(const std::vector<AccessKey> keys, gateway_.keys.all());
    uploads_.begin_sweep(gateway_.clock.now(), gateway_.clock.wall_now());
    Status last_failure;
    for (const AccessKey& key : keys) {
        if (stop.stop_requested()) break;
        if (const Status status = expire(key); !status.is_ok())
            last_failure = status.with_context("key " + key.name);
    }
    return last_failure;
}

}  // namespace lumeofs::s3
