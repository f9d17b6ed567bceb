// SPDX-License-Identifier: Apache-2.0
#include "fuse/nodes/stale_retries.h"

#include <sys/stat.h>

#include <utility>

namespace lumeofs::fusefs {
namespace {

constexpr Nanos kRetryTime = 5 * kSecond;
// A call has up to two paths, and the kernel asks twice for a name that has changed.
constexpr size_t kPinsPerRetry = 4;
constexpr int kPinAttemptsMax = 64;

}  // namespace

void StaleRetries::failed(int32_t thread) {
    Retry& retry = retries_[thread];
    retry.until = loop_.now() + kRetryTime;
    release(retry);
}

void StaleRetries::finished(int32_t thread) {
    if (auto retry = retries_.extract(thread)) release(retry.mapped());
}

void StaleRetries::lookup(const client::Caller& caller,
                          InodeId parent,
                          const std::string& name,
                          client::Done<client::Attr> done,
                          int attempt) {
    const auto found = retries_.find(caller.pid);
    if (found == retries_.end() || found->second.pins.size() >= kPinsPerRetry || name == ".")
        return vfs_.lookup(caller, parent, name, std::move(done));
    vfs_.lookup(caller, parent, name, [=, this](const Result<client::Attr>& attr) {
        if (!attr || !S_ISREG(attr->mode)) return done(attr);
        const auto opened = [=, this](const Result<client::Opened>& pin) {
            const bool gone = pin.code() == Errc::stale || pin.code() == Errc::noent;
            if (gone && attempt < kPinAttemptsMax)
                return lookup(caller, parent, name, done, attempt + 1);
            if (pin) {
                Retry& retry = retries_[caller.pid];
                retry.until = loop_.now() + kRetryTime;
                retry.pins.push_back(pin->handle);
            }
            client::Attr uncached = *attr;  // its leases may have been recalled meanwhile
            uncached.attr_time = uncached.name_time = 0;
            done(uncached);
        };
        vfs_.open(
            caller, attr->ino, client::OpenMode::kDirect | client::OpenMode::kInternal, opened);
    });
}

void StaleRetries::tick() {
    std::vector<int32_t> expired;
    for (const auto& [thread, retry] : retries_) {
        if (loop_.now() >= retry.until) expired.push_back(thread);
    }
    for (const int32_t thread : expired) finished(thread);
}

void StaleRetries::release(Retry& retry) {
    for (const client::HandleId pin : std::exchange(retry.pins, {}))
        vfs_.release(pin, [](const Status&) {});
}

}  // namespace lumeofs::fusefs
