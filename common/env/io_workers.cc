// SPDX-License-Identifier: Apache-2.0
#include "common/env/io_workers.h"

#include <algorithm>
#include <atomic>
#include <chrono>
#include <condition_variable>
#include <deque>
#include <mutex>
#include <optional>
#include <set>
#include <thread>
#include <vector>

namespace lumeofs {
namespace {

constexpr Nanos kExitPatience = 2 * kSecond;
// Waits are counted in slices, so that a suspended process does not blame its disks.
constexpr Nanos kWaitSlice = 100 * kMillisecond;

// Threads start on demand. One that posts a completion to an idle loop runs it too (real_loop.h),
// which saves a wake-up. It does not count as idle meanwhile, so that task may call wait().
class IoThreads final : public IoWorkers {
public:
    explicit IoThreads(Loop* loop) : loop_(loop) {}

    ~IoThreads() override {
        std::unique_lock lock(shared_->mutex);
        shared_->stopped = true;
        shared_->has_job.notify_all();
        if (limit_) limit_ = std::min(*limit_, kExitPatience);
        shared_->abandoned = !await(lock, [this] { return shared_->calling.empty(); });
        if (shared_->abandoned) shared_->disk_lock = disk_lock_;
        std::set<std::thread::id> left = shared_->calling;
        left.insert(std::this_thread::get_id());
        lock.unlock();
        for (std::thread& thread : threads_)
            left.contains(thread.get_id()) ? thread.detach() : thread.join();
        shared_->jobs.clear();
    }

    void run(Step step, Task done) override {
        {
            const std::lock_guard lock(shared_->mutex);
            shared_->jobs.push_back({std::move(step), std::move(done)});
            ++shared_->unfinished;
            if (shared_->jobs.size() > shared_->idle) {
                ++shared_->idle;
                threads_.emplace_back([shared = shared_, loop = loop_] { work(shared, loop); });
            }
        }
        shared_->has_job.notify_one();
    }

    bool wait() override {
        std::unique_lock lock(shared_->mutex);
        return await(lock, [this] { return shared_->unfinished == 0; });
    }

    bool run_now(Step step) override {
        const auto ended = std::make_shared<std::atomic<bool>>(false);
        const auto job = std::make_shared<Step>(std::move(step));
        run([ended, job] { return !(*ended = !(*job)()); }, [] {});
        std::unique_lock lock(shared_->mutex);
        if (!await(lock, [&ended] { return ended->load(); })) return false;
        lock.unlock();
        *job = nullptr;  // or its buffers would stay until the loop takes the completion
        return true;
    }

    void limit_waits(Nanos limit, const std::shared_ptr<void>& lock) override {
        limit_ = limit;
        disk_lock_ = lock;
    }

private:
    struct Work {
        Step step;
        Task done;
    };
    struct Shared {
        std::mutex mutex;
        std::condition_variable has_job, finished;
        std::deque<Work> jobs;
        size_t idle = 0;
        size_t unfinished = 0;
        std::atomic<bool> stopped = false;
        std::atomic<uint64_t> calls = 0;
        std::set<std::thread::id> calling;
        bool abandoned = false;  // the loop may be gone
        std::shared_ptr<void> disk_lock;
    };

    bool await(std::unique_lock<std::mutex>& lock, const std::function<bool()>& ready) {
        for (Nanos silent = 0; !limit_ || silent < *limit_;) {
            const uint64_t before = shared_->calls;
            if (shared_->finished.wait_for(lock, std::chrono::nanoseconds(kWaitSlice), ready))
                return true;
            silent = shared_->calls == before ? silent + kWaitSlice : 0;
        }
        return false;
    }

    static void work(const std::shared_ptr<Shared>& shared, Loop* loop) {
        std::unique_lock lock(shared->mutex);
        while (true) {
            shared->has_job.wait(lock, [&] { return shared->stopped || !shared->jobs.empty(); });
            if (shared->stopped) return;
            Work job = std::move(shared->jobs.front());
            shared->jobs.pop_front();
            --shared->idle;
            shared->calling.insert(std::this_thread::get_id());
            lock.unlock();
            for (bool more = true; more && !shared->stopped; ++shared->calls) more = job.step();
            lock.lock();
            if (shared->abandoned) return;
            shared->calling.erase(std::this_thread::get_id());
            --shared->unfinished;
            shared->finished.notify_all();
            if (loop == nullptr) {
                ++shared->idle;
                continue;
            }
            lock.unlock();
            // The job's captures are destroyed on the loop.
            loop->post([shared, ended = std::move(job)] {
                if (!shared->stopped) ended.done();
            });
            lock.lock();
            ++shared->idle;
        }
    }

    Loop* const loop_;
    const std::shared_ptr<Shared> shared_ = std::make_shared<Shared>();
    std::vector<std::thread> threads_;
    std::optional<Nanos> limit_;
    std::shared_ptr<void> disk_lock_;
};

}  // namespace

std::unique_ptr<IoWorkers> make_io_threads(Loop& loop) {
    return std::make_unique<IoThreads>(&loop);
}

std::unique_ptr<IoWorkers> make_blocking_io_threads() {
    return std::make_unique<IoThreads>(nullptr);
}

}  // namespace lumeofs
