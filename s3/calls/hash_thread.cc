// SPDX-License-Identifier: Apache-2.0
#include "s3/calls/hash_thread.h"

#include "http/exchange.h"

namespace lumeofs::s3 {
namespace {

constexpr uint64_t kThreadedBodyBytesMin = uint64_t{4} << 20;
constexpr size_t kUnhashedPiecesMax = 7;
std::counting_semaphore<> g_hash_threads{4};

}  // namespace

std::unique_ptr<HashThread> HashThread::start(Body& body) {
    if (body.size() < kThreadedBodyBytesMin) return nullptr;
    std::shared_ptr<void> place = http::take_place(g_hash_threads);
    return place ? std::make_unique<HashThread>(body, std::move(place)) : nullptr;
}

HashThread::HashThread(Body& body, std::shared_ptr<void> place)
    : place_(std::move(place)),
      thread_([this, &body](const std::stop_token& stop) { run(body, stop); }) {
    body.defer_hashing();
}

void HashThread::add(const Buffer& piece) {
    std::unique_lock lock(mutex_);
    changed_.wait(lock, [this] { return pieces_.size() < kUnhashedPiecesMax; });
    pieces_.push_back(piece);
    changed_.notify_all();
}

void HashThread::run(Body& body, const std::stop_token& stop) {
    std::unique_lock lock(mutex_);
    while (changed_.wait(lock, stop, [this] { return !pieces_.empty(); })) {
        const Buffer piece = std::move(pieces_.front());
        pieces_.pop_front();
        lock.unlock();
        changed_.notify_all();
        body.hash(as_text(piece.view()));
        lock.lock();
    }
}

}  // namespace lumeofs::s3
