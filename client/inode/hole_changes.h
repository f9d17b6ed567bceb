// SPDX-License-Identifier: Apache-2.0
// HoleChanges: how uncommitted writes change the holes of a file, as far as its quotas must know
// (client/coherence/quotas.h). It stays empty for a file without holes. Pure; guarded by its inode.
#pragma once

#include <cstdint>
#include <map>

namespace lumeofs::client {

struct HoleChanges {
    // Amounts that are added under ascending keys.
    class Tally {
    public:
        void add(uint64_t key, uint64_t amount) {
            if (amount == 0) return;
            total_before_.try_emplace(key, total_);
            total_ += amount;
        }
        uint64_t sum_from(uint64_t key) const {
            const auto first = total_before_.lower_bound(key);
            return first == total_before_.end() ? 0 : total_ - first->second;
        }
        void forget_before(uint64_t key) {
            total_before_.erase(total_before_.begin(), total_before_.lower_bound(key));
        }
        bool empty() const { return total_before_.empty(); }

    private:
        std::map<uint64_t, uint64_t> total_before_;
        uint64_t total_ = 0;
    };

    Tally skipped;  // by writes beyond the end; the key is the offset of the new hole
    Tally filled;   // an upper bound; the key is the number of the change
};

}  // namespace lumeofs::client
