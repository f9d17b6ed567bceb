// SPDX-License-Identifier: Apache-2.0
#include "s3/store/read_share.h"

#include <algorithm>
#include <bit>
#include <map>
#include <mutex>

#include "client/remote/entries.h"

namespace lumeofs::s3::store {
namespace {

constexpr uint64_t kReadAheadBytesMax = uint64_t{128} << 20;

class ReadBudget {
public:
    using Holder = std::weak_ptr<client::RemoteFs>;

    void count(const Holder& holder, int change) {
        for (const Holder& changed : divide(holder, change)) {
            const std::shared_ptr<client::RemoteFs> connection = changed.lock();
            if (!connection) continue;
            client::RemoteEntries(*connection).set_cache_limit([&] {
                const std::lock_guard lock(mutex_);
                return accounts_.at(changed).limit_bytes;
            });
        }
    }

private:
    struct Account {
        int claims = 0;
        uint64_t limit_bytes = UINT64_MAX;  // not set yet
    };

    // Returns those whose limit has changed. Limits are powers of two, so that they seldom do.
    std::vector<Holder> divide(const Holder& holder, int change) {
        const std::lock_guard lock(mutex_);
        std::erase_if(accounts_, [](const auto& one) { return one.first.expired(); });
        accounts_[holder].claims += change;
        claims_ += change;
        const uint64_t per_claim = kReadAheadBytesMax / static_cast<uint64_t>(std::max(claims_, 1));
        uint64_t left = kReadAheadBytesMax;
        std::vector<Holder> changed;
        for (const bool has_claims : {true, false}) {
            for (auto& [other, account] : accounts_) {
                if ((account.claims > 0) != has_claims) continue;
                const uint64_t due = has_claims ? per_claim * static_cast<uint64_t>(account.claims)
                                                : std::min(left, account.limit_bytes);
                const uint64_t limit = std::bit_floor(std::min(due, kReadAheadBytesMax / 2));
                left -= limit;
                if (std::exchange(account.limit_bytes, limit) != limit) changed.push_back(other);
            }
        }
        return changed;
    }

    std::mutex mutex_;  // never held while waiting for a connection
    std::map<Holder, Account, std::owner_less<>> accounts_;
    int claims_ = 0;
};
ReadBudget g_read_budget;

}  // namespace

ReadShare::ReadShare(std::shared_ptr<client::RemoteFs> connection)
    : connection_(std::move(connection)) {
    g_read_budget.count(connection_, 1);
}

ReadShare::~ReadShare() { g_read_budget.count(connection_, -1); }

}  // namespace lumeofs::s3::store
