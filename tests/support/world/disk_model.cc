// SPDX-License-Identifier: Apache-2.0
#include "tests/support/world/disk_model.h"

#include <deque>

#include "common/env/own_loop.h"

namespace lumeofs::sim {
namespace {

constexpr Nanos kHungPoll = 100 * kMillisecond;

class SimWorkers final : public IoWorkers {
public:
    SimWorkers(Loop& loop, DiskModel& model, DiskModel** working)
        : loop_(loop), model_(model), working_(working) {}

    void run(Step step, Task done) override {
        jobs_.push_back({std::move(step), std::move(done)});
        if (std::exchange(running_, true)) return;
        later(Nanos(model_.random.below(uint64_t(model_.jitter) + 1)), [this] { advance(); });
    }

    bool wait() override {
        for (Job& job : std::exchange(jobs_, {})) {
            while (job.step()) {
            }
            loop_.post(std::move(job.done));
        }
        return true;
    }

    bool run_now(Step step) override {
        for (const Step job = std::move(step); job();) {
        }
        return true;
    }

private:
    struct Job {
        Step step;
        Task done;
    };

    void later(Nanos delay, Task task) {
        if (delay == 0) return loop_.post(std::move(task));
        loop_.after(delay, std::move(task));
    }

    void advance() {
        if (model_.hung) return later(kHungPoll, [this] { advance(); });
        while (!jobs_.empty()) {
            if (jobs_.size() > 1 && model_.random.chance(1, 4)) std::swap(jobs_[0], jobs_[1]);
            Job job = std::move(jobs_.front());
            jobs_.pop_front();
            *working_ = &model_;
            const bool more = job.step();
            *working_ = nullptr;
            const Nanos cost = std::exchange(model_.cost, 0);
            more ? jobs_.push_back(std::move(job)) : later(cost, std::move(job.done));
            if (cost > 0) return later(cost, [this] { advance(); });
        }
        running_ = false;
    }

    OwnLoop loop_;
    DiskModel& model_;
    DiskModel** const working_;
    std::deque<Job> jobs_;
    bool running_ = false;
};

}  // namespace

void DiskModel::transfer(const void* file, uint64_t offset, uint64_t bytes) {
    if (head != std::pair(file, offset)) {
        cost += seek;
        ++seeks;
    }
    head = {file, offset + bytes};
    if (bytes_per_second != 0) cost += Nanos(bytes * kSecond / bytes_per_second);
}

std::unique_ptr<IoWorkers> make_sim_workers(Loop& loop, DiskModel& model, DiskModel** working) {
    return std::make_unique<SimWorkers>(loop, model, working);
}

}  // namespace lumeofs::sim
