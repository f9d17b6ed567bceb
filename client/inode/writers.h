// SPDX-License-Identifier: Apache-2.0
// Writers: the processes and the user who have written a file since it was last clean. They decide
// what a lost lock has guarded, and who owns a recovery copy. Pure; guarded by its inode.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <vector>

namespace lumeofs::client {

// The user who opened a file for writing.
struct CopyOwner {
    uint32_t uid = 0;
    uint32_t gid = 0;
    bool may_read = false;
};

class Writers {
public:
    void add(int32_t pid, const std::optional<CopyOwner>& user) {
        constexpr size_t kPidsMax = 64;
        if (pids_.empty()) owner_ = user;
        if (owner_ && (!user || user->uid != owner_->uid)) owner_.reset();
        if (pids_.size() > kPidsMax || std::ranges::find(pids_, pid) != pids_.end()) return;
        pids_.push_back(pids_.size() < kPidsMax ? pid : 0);
    }
    void clear() { pids_.clear(); }

    const std::vector<int32_t>& pids() const { return pids_; }        // 0: unknown
    const std::optional<CopyOwner>& owner() const { return owner_; }  // unset: unknown, or several

private:
    std::vector<int32_t> pids_;
    std::optional<CopyOwner> owner_;
};

}  // namespace lumeofs::client
