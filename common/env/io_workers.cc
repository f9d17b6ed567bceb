// SPDX-License-Identifier: Apache-2.0
#include "common/env/io_workers.h"

#include <atomic>
#include <condition_variable>
#include <deque>
#include <mutex>
#include <thread>
#include <vector>

namespace lumeofs {
namespace {

// Threads start on demand. One that posts a completion to an idle loop runs it too (real_loop.h),
// which saves a wake-up. It does not count as idle meanwhile, so that task may call wait().
class IoThreads final : public IoWorkers {
public:
    explicit IoThreads(Loop& loop) : loop_(loop) {}

    ~IoThreads() override {
        {
            const std::lock_guard lock(shared_->mutex);
            shared_->stopped = true;
        }
        shared_->has_job.notify_all();
        for (std::thread& thread : threads_)
            thread.get_id() == std::this_thread::get_id() ? thread.detach() : thread.join();
        shared_->jobs.clear();
    }

    void run(Step step, Task done) override {
        {
            const std::lock_guard lock(shared_->mutex);
            shared_->jobs.push_back({std::move(step), std::move(done)});
            ++shared_->unfinished;
            if (shared_->jobs.size() > shared_->idle) {
                ++shared_->idle;
                threads_.emplace_back([shared = shared_, &loop = loop_] { work(shared, loop); });
            }
        }
        shared_->has_job.notify_one();
    }

    void wait() override {
        std::unique_lock lock(shared_->mutex);
        shared_->finished.wait(lock, [this] { return shared_->unfinished == 0; });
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
    };

    static void work(const std::shared_ptr<Shared>& shared, Loop& loop) {
        std::unique_lock lock(shared->mutex);
        while (true) {
            shared->has_job.wait(lock, [&] { return shared->stopped || !shared->jobs.empty(); });
            if (shared->stopped) return;
            Work job = std::move(shared->jobs.front());
            shared->jobs.pop_front();
            --shared->idle;
            lock.unlock();
            while (!shared->stopped && job.step()) {
            }
            lock.lock();
            if (--shared->unfinished == 0) shared->finished.notify_all();
            lock.unlock();
            // The job's captures are destroyed on the loop.
            loop.post([shared, ended = std::move(job)] {
                if (!shared->stopped) ended.done();
            });
            lock.lock();
            ++shared->idle;
        }
    }

    Loop& loop_;
    const std::shared_ptr<Shared> shared_ = std::make_shared<Shared>();
    std::vector<std::thread> threads_;
};

}  // namespace

std::unique_ptr<IoWorkers> make_io_threads(Loop& loop) { return std::make_unique<IoThreads>(loop); }

}  // namespace lumeofs
