// SPDX-License-Identifier: Apache-2.0
// A queue whose owners take turns, so that a long backlog of one owner does not delay the others.
// The items of one owner keep their order. single-thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <utility>

namespace lumeofs {

template <typename Item>
class FairQueue {
public:
    bool empty() const { return size_ == 0; }
    std::size_t size() const { return size_; }
    std::size_t size_of(uint64_t owner) const {
        const auto found = queues_.find(owner);
        return found == queues_.end() ? 0 : found->second.size();
    }

    void push(uint64_t owner, Item item) {
        queues_[owner].push_back(std::move(item));
        ++size_;
    }

    // The queue must not be empty.
    Item pop() {
        auto next = queues_.upper_bound(last_);
        if (next == queues_.end()) next = queues_.begin();
        last_ = next->first;
        Item item = std::move(next->second.front());
        next->second.pop_front();
        if (next->second.empty()) queues_.erase(next);
        --size_;
        return item;
    }

    void resume_after(uint64_t owner) { last_ = owner; }

private:
    std::map<uint64_t, std::deque<Item>> queues_;
    uint64_t last_ = 0;
    std::size_t size_ = 0;
};

}  // namespace lumeofs
