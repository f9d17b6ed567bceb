// SPDX-License-Identifier: Apache-2.0
#include "chunkd/replication/inbox.h"

namespace lumeofs::replication {

bool Inbox::is_full(uint64_t owner) const {
    if (bytes_ < kBytesMax) return false;
    const auto own = bytes_by_owner_.find(owner);
    return owner == 0 || bytes_ >= kBytesMax + kBytesMax / 4 ||
           (own != bytes_by_owner_.end() && own->second >= kBytesPerOwnerMin);
}

void Inbox::run(uint64_t payload_bytes, Attempt attempt, uint64_t owner) {
    bytes_by_owner_[owner] += payload_bytes + kBytesPerRequest;
    bytes_ += payload_bytes + kBytesPerRequest;
    try_once(std::make_shared<Request>(
        Request{payload_bytes + kBytesPerRequest, std::move(attempt), owner}));
}

void Inbox::try_once(const std::shared_ptr<Request>& request) {
    const Task retry = lifetime_.guard([this, request] { try_once(request); });
    if (!request->attempt(retry)) return;
    bytes_ -= request->bytes;
    uint64_t& own = bytes_by_owner_[request->owner];
    own -= request->bytes;
    if (own == 0) bytes_by_owner_.erase(request->owner);
}

void Inbox::run_in_order(ChunkId chunk, uint64_t payload_bytes, Attempt attempt) {
    bytes_ += payload_bytes + kBytesPerRequest;
    std::deque<Request>& queue = ordered_[chunk];
    queue.push_back({payload_bytes + kBytesPerRequest, std::move(attempt)});
    if (queue.size() == 1) try_next(chunk);
}

void Inbox::try_next(ChunkId chunk) {
    const Task retry = lifetime_.guard([this, chunk] { try_next(chunk); });
    for (std::deque<Request>& queue = ordered_.at(chunk); !queue.empty(); queue.pop_front()) {
        if (!queue.front().attempt(retry)) return;
        bytes_ -= queue.front().bytes;
    }
    ordered_.erase(chunk);
}

}  // namespace lumeofs::replication
