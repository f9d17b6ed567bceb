// SPDX-License-Identifier: Apache-2.0
// WorkerPool: runs blocking jobs on a bounded number of threads. Its destructor waits for all.
// Blocking; single-thread: the owner.
#pragma once

#include <condition_variable>
#include <functional>
#include <mutex>
#include <thread>
#include <utility>
#include <vector>

namespace lumeofs::cli {

class WorkerPool {
public:
    explicit WorkerPool(size_t threads_max) : threads_max_(threads_max) {}

    // Waits until a thread has taken the previous job.
    void run(std::function<void()> job) {
        std::unique_lock lock(mutex_);
        if (threads_.size() < threads_max_)
            threads_.emplace_back([this](const std::stop_token& stop) { work(stop); });
        taken_.wait(lock, [this] { return !next_; });
        next_ = std::move(job);
        offered_.notify_one();
    }

private:
    void work(const std::stop_token& stop) {
        for (;;) {
            std::unique_lock lock(mutex_);
            if (!offered_.wait(lock, stop, [this] { return next_ != nullptr; })) return;
            const std::function<void()> job = std::exchange(next_, nullptr);
            lock.unlock();
            taken_.notify_one();
            job();
        }
    }

    const size_t threads_max_;
    std::mutex mutex_;
    std::condition_variable_any offered_, taken_;
    std::function<void()> next_;
    std::vector<std::jthread> threads_;  // last: they use the other members until they are joined
};

}  // namespace lumeofs::cli
