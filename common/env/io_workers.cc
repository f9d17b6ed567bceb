// SPDX-License-Identifier: Apache-2.0
#include "common/env/io_workers.h"

#include <pthread.h>
#include <semaphore.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <condition_variable>
#include <csignal>
#include <deque>
#include <mutex>
#include <optional>
#include <set>
#include <utility>
#include <vector>

namespace lumeofs {
namespace {

constexpr Nanos kExitPatience = 2 * kSecond;
// Waits are counted in slices, so that a suspended process does not blame its disks.
constexpr Nanos kWaitSlice = 100 * kMillisecond;

// A wake-up through a condition variable costs a third system call, for its mutex, and
// std::counting_semaphore spins before it sleeps.
class Semaphore {
public:
    Semaphore() { sem_init(&semaphore_, 0, 0); }
    ~Semaphore() { sem_destroy(&semaphore_); }
    Semaphore(const Semaphore&) = delete;
    Semaphore& operator=(const Semaphore&) = delete;

    void release() { sem_post(&semaphore_); }
    void acquire() {
        while (sem_wait(&semaphore_) != 0) {  // interrupted by a signal
        }
    }

private:
    sem_t semaphore_{};
};

// Threads start on demand. One that posts a completion to an idle loop runs it too (real_loop.h),
// which saves a wake-up. It does not count as idle meanwhile, so that task may call wait().
// If the system refuses a thread, the caller runs the job.
//
// A wake-up costs more than a small job takes on the loop, so one is under way at a time: the woken
// thread wakes the next, and a thread that has ended a job takes another without sleeping.
class IoThreads final : public IoWorkers {
public:
    IoThreads(Loop* loop, size_t threads_max) : loop_(loop), threads_max_(threads_max) {}

    ~IoThreads() override {
        std::unique_lock lock(shared_->mutex);
        shared_->stopped = true;
        for (size_t i = 0; i < threads_.size(); ++i) shared_->has_job.release();
        if (limit_) limit_ = std::min(*limit_, kExitPatience);
        shared_->abandoned = !await(lock, [this] { return shared_->calling.empty(); });
        if (shared_->abandoned) shared_->disk_lock = disk_lock_;
        std::set<pthread_t> left = shared_->calling;
        left.insert(pthread_self());
        lock.unlock();
        for (const pthread_t thread : threads_)
            left.contains(thread) ? pthread_detach(thread) : pthread_join(thread, nullptr);
        shared_->jobs.clear();
    }

    void run(Step step, Task done) override {
        std::unique_lock lock(shared_->mutex);
        const bool needs_thread =
            shared_->jobs.size() >= shared_->idle && threads_.size() < threads_max_;
        if (needs_thread && !start_thread()) {
            lock.unlock();
            while (step()) {
            }
            if (loop_ != nullptr) complete(shared_, *loop_, {std::move(step), std::move(done)});
            return;
        }
        shared_->jobs.push_back({std::move(step), std::move(done)});
        ++shared_->unfinished;
        unlock_and_wake(*shared_, lock);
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
        Semaphore has_job;  // released for each wake-up, and for each thread at the end
        bool is_waking = false;
        std::condition_variable finished;
        std::deque<Work> jobs;
        size_t idle = 0;
        size_t unfinished = 0;
        std::atomic<bool> stopped = false;
        std::atomic<uint64_t> calls = 0;
        std::set<pthread_t> calling;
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

    // False at the limit of threads, where std::thread would end the process. Requires: the mutex.
    bool start_thread() {
        auto* body = new Task([shared = shared_, loop = loop_] { work(shared, loop); });
        const auto start = [](void* task) -> void* {
            (*std::unique_ptr<Task>(static_cast<Task*>(task)))();
            return nullptr;
        };
        // In a library, the caller may be a thread of a program that handles signals.
        sigset_t blocked;
        sigfillset(&blocked);
        for (const int own : {SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGTRAP, SIGSYS, SIGPROF})
            sigdelset(&blocked, own);
        sigset_t before;
        pthread_sigmask(SIG_BLOCK, &blocked, &before);
        pthread_t thread{};
        const bool started = pthread_create(&thread, nullptr, start, body) == 0;
        pthread_sigmask(SIG_SETMASK, &before, nullptr);
        if (!started) {
            delete body;
            return false;
        }
        threads_.push_back(thread);
        ++shared_->idle;
        return true;
    }

    // The job's captures are destroyed on the loop.
    static void complete(const std::shared_ptr<Shared>& shared, Loop& loop, Work job) {
        loop.post([shared, ended = std::move(job)] {
            if (!shared->stopped) ended.done();
        });
    }

    static void unlock_and_wake(Shared& shared, std::unique_lock<std::mutex>& lock) {
        const bool wakes =
            !shared.jobs.empty() && shared.idle > 0 && !std::exchange(shared.is_waking, true);
        lock.unlock();
        if (wakes) shared.has_job.release();
    }

    static void work(const std::shared_ptr<Shared>& shared, Loop* loop) {
        std::unique_lock lock(shared->mutex);
        while (!shared->stopped) {
            if (shared->jobs.empty()) {
                lock.unlock();
                shared->has_job.acquire();
                lock.lock();
                shared->is_waking = false;
                continue;
            }
            Work job = std::move(shared->jobs.front());
            shared->jobs.pop_front();
            --shared->idle;
            shared->calling.insert(pthread_self());
            unlock_and_wake(*shared, lock);
            for (bool more = true; more && !shared->stopped; ++shared->calls) more = job.step();
            lock.lock();
            if (shared->abandoned) return;
            shared->calling.erase(pthread_self());
            --shared->unfinished;
            shared->finished.notify_all();
            if (loop != nullptr) {
                lock.unlock();
                complete(shared, *loop, std::move(job));
                lock.lock();
            }
            ++shared->idle;
        }
    }

    Loop* const loop_;
    const size_t threads_max_;
    const std::shared_ptr<Shared> shared_ = std::make_shared<Shared>();
    std::vector<pthread_t> threads_;
    std::optional<Nanos> limit_;
    std::shared_ptr<void> disk_lock_;
};

}  // namespace

std::unique_ptr<IoWorkers> make_io_threads(Loop& loop, size_t threads_max) {
    return std::make_unique<IoThreads>(&loop, threads_max);
}

std::unique_ptr<IoWorkers> make_blocking_io_threads() {
    return std::make_unique<IoThreads>(nullptr, SIZE_MAX);
}

}  // namespace lumeofs
