// SPDX-License-Identifier: Apache-2.0
#include "client/names/read_grants.h"

#include <algorithm>

namespace lumeofs::client {
namespace {

constexpr size_t kRecalledMax = 4096;  // then one number stands for them all

}  // namespace

void ReadGrants::reset() {
    ++epoch_;
    highest_ = void_up_to_ = limit_ = 0;
    recalled_.clear();
    surplus_.clear();
}

bool ReadGrants::receive(const wire::MetaReplyT& reply, uint64_t epoch) {
    if (epoch == epoch_) {
        if (reply.read_lease_limit != 0) limit_ = reply.read_lease_limit;
        if (!reply.kept.empty()) highest_ = std::max(highest_, reply.grant_number);
        if (reply.grant_number > void_up_to_) return true;
    }
    for (uint64_t ino : reply.kept) surplus_.insert(InodeId{ino});
    return false;
}

bool ReadGrants::counts(uint64_t number, InodeId ino) const {
    if (number <= void_up_to_) return false;
    const auto recalled = recalled_.find(ino);
    return recalled == recalled_.end() || number > recalled->second;
}

void ReadGrants::recall(InodeId ino, uint64_t last_grant) {
    uint64_t& last = recalled_[ino];
    last = std::max(last, last_grant);
    surplus_.erase(ino);
    if (recalled_.size() <= kRecalledMax) return;
    for (const auto& [other, number] : recalled_) void_up_to_ = std::max(void_up_to_, number);
    recalled_.clear();
}

uint64_t ReadGrants::void_overtaken() {
    void_up_to_ = std::max(void_up_to_, highest_);
    return highest_;
}

}  // namespace lumeofs::client
