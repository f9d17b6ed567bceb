// SPDX-License-Identifier: Apache-2.0
#include "fuse/serving/bulk_copies.h"

#include <poll.h>
#include <sys/uio.h>

#include <utility>
#include <vector>

namespace lumeofs::fusefs {

void BulkCopies::run(const std::function<std::optional<int>()>& call, Task done) {
    {
        const std::lock_guard lock(shared_->mutex);
        ++shared_->jobs;
    }
    const auto work = [shared = shared_, call] {
        const std::optional<int> received = call();
        const std::lock_guard lock(shared->mutex);
        if (received) shared->received = received;
        --shared->jobs;
        shared->changed.notify_all();
    };
    loop_.offload(work, std::move(done));
}

void BulkCopies::start_receive(fuse_session* session, Buffer buffer, Task ready) {
    pollfd device = {fuse_session_fd(session), POLLIN, 0};
    if (poll(&device, 1, 0) == 0) return;
    shared_->receiving = true;
    void* const memory = buffer.mutable_data();
    const auto receive = [session, memory, kept = std::move(buffer)] {
        fuse_buf into = {};
        into.mem = memory;
        return fuse_session_receive_buf(session, &into);
    };
    run(receive, [shared = shared_, number = ++shared_->receives, ready = std::move(ready)] {
        if (shared->receives == number) ready();
    });
}

std::optional<int> BulkCopies::take_received() {
    if (!std::exchange(shared_->receiving, false)) return std::nullopt;
    std::unique_lock lock(shared_->mutex);
    shared_->changed.wait(lock, [this] { return shared_->received.has_value(); });
    return std::exchange(shared_->received, std::nullopt);
}

void BulkCopies::reply_now(fuse_req_t req, const client::ReadData& data) {
    std::vector<iovec> parts;
    parts.reserve(data.parts.size());
    for (const Buffer& part : data.parts)
        parts.push_back({const_cast<uint8_t*>(part.data()), part.size()});
    fuse_reply_iov(req, parts.data(), static_cast<int>(parts.size()));
}

void BulkCopies::reply(fuse_req_t req, client::ReadData data) {
    const auto send = [req, data = std::move(data)]() -> std::optional<int> {
        reply_now(req, data);
        return std::nullopt;
    };
    run(send, [] {});
}

size_t BulkCopies::under_way() const {
    const std::lock_guard lock(shared_->mutex);
    return shared_->jobs + (shared_->received ? 1 : 0);
}

void BulkCopies::wait() {
    std::unique_lock lock(shared_->mutex);
    shared_->receiving = false;
    ++shared_->receives;
    shared_->changed.wait(lock, [this] { return shared_->jobs == 0; });
}

}  // namespace lumeofs::fusefs
