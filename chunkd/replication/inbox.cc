// SPDX-License-Identifier: Apache-2.0
#include "chunkd/replication/inbox.h"

namespace lumeofs::replication {

void Inbox::run(uint64_t payload_bytes, Attempt attempt) {
    bytes_ += payload_bytes + kBytesPerRequest;
    try_once(
        std::make_shared<Request>(Request{payload_bytes + kBytesPerRequest, std::move(attempt)}));
}

void Inbox::try_once(const std::shared_ptr<Request>& request) {
    const Task retry = guarded_by(std::weak_ptr(alive_), [this, request] { try_once(request); });
    if (request->attempt(retry)) bytes_ -= request->bytes;
}

void Inbox::run_in_order(ChunkId chunk, uint64_t payload_bytes, Attempt attempt) {
    bytes_ += payload_bytes + kBytesPerRequest;
    std::deque<Request>& queue = ordered_[chunk];
    queue.push_back({payload_bytes + kBytesPerRequest, std::move(attempt)});
    if (queue.size() == 1) try_next(chunk);
}

void Inbox::try_next(ChunkId chunk) {
    const Task retry = guarded_by(std::weak_ptr(alive_), [this, chunk] { try_next(chunk); });
    for (std::deque<Request>& queue = ordered_.at(chunk); !queue.empty(); queue.pop_front()) {
        if (!queue.front().attempt(retry)) return;
        bytes_ -= queue.front().bytes;
    }
    ordered_.erase(chunk);
}

}  // namespace lumeofs::replication
