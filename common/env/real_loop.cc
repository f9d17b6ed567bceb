// SPDX-License-Identifier: Apache-2.0
#include "common/env/real_loop.h"

#include <sched.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <tuple>
#include <utility>

#include "common/base/assert.h"

namespace lumeofs {
namespace {

thread_local const char t_here = 0;  // its address names the thread

Nanos clock_nanos(clockid_t clock) {
    timespec ts{};
    clock_gettime(clock, &ts);
    return Nanos{ts.tv_sec} * kSecond + ts.tv_nsec;
}

void poll_for(int poll_fd, int fd, uint32_t events) {
    epoll_event event{};
    event.events = events;
    event.data.fd = fd;
    LFS_ASSERT(epoll_ctl(poll_fd, EPOLL_CTL_ADD, fd, &event) == 0);
}

// One read resets a timerfd or an eventfd.
void empty(int fd) {
    uint64_t count = 0;
    std::ignore = read(fd, &count, sizeof count);
}

// The loop's own thread looks at descriptors after so many tasks, or after this time: a task may
// contain a sync.
constexpr int kTasksPerLook = 32;
constexpr Nanos kLookEvery = 2 * kMillisecond;
// One worker may be running the loop, so there are at least two.
constexpr unsigned kWorkersMin = 2, kWorkersMax = 16;

}  // namespace

RealLoop::RealLoop(const Options& options) : options_(options) {
    timer_fd_ = timerfd_create(CLOCK_BOOTTIME, TFD_CLOEXEC | TFD_NONBLOCK);
    wake_fd_ = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    poll_fd_ = epoll_create1(EPOLL_CLOEXEC);
    LFS_ASSERT(timer_fd_ >= 0 && wake_fd_ >= 0 && poll_fd_ >= 0);
    poll_for(poll_fd_, timer_fd_, EPOLLIN);
    poll_for(poll_fd_, wake_fd_, EPOLLIN);
    workers_ = make_io_threads(
        *this, std::clamp(std::thread::hardware_concurrency(), kWorkersMin, kWorkersMax));
    thread_ = std::thread([this] { own_thread(); });
}

RealLoop::~RealLoop() {
    LFS_ASSERT(!in_loop());
    stop();
    {
        std::lock_guard lock(mutex_);
        quit_ = true;
    }
    wake_own_thread();
    thread_.join();
    workers_.reset();
    // The destructors of a task's captures may post or set timers once more: go on
    // until nothing is left.
    for (;;) {
        std::deque<Task> tasks = std::move(batch_);
        std::deque<Idle> idle = std::move(idle_);
        std::map<TimerKey, Task> timers;
        batch_.clear();
        idle_.clear();
        {
            std::lock_guard lock(mutex_);
            for (Task& task : queue_) tasks.push_back(std::move(task));
            queue_.clear();
        }
        {
            std::lock_guard lock(timers_.mutex);
            timers.swap(timers_.tasks);
            timers_.times.clear();
        }
        if (tasks.empty() && idle.empty() && timers.empty()) break;
    }
    close(poll_fd_);
    close(timer_fd_);
    close(wake_fd_);
}

Nanos RealLoop::now() const { return clock_nanos(CLOCK_BOOTTIME); }
Nanos RealLoop::wall_now() const { return clock_nanos(CLOCK_REALTIME); }

bool RealLoop::in_loop() const { return runner_.load(std::memory_order_relaxed) == &t_here; }

void RealLoop::post(Task task) {
    {
        std::lock_guard lock(mutex_);
        queue_.push_back(std::move(task));
        ++posted_;
        if (running_ || stopped_.load(std::memory_order_relaxed)) return;
        running_ = true;
    }
    drain(/*visitor=*/true);
}

bool RealLoop::run_and_wait(Task task) {
    if (in_loop()) {
        task();
        return true;
    }
    struct Wait {
        Task task;
        bool done = false;
    };
    auto wait = std::make_shared<Wait>();
    wait->task = std::move(task);
    post([this, wait] {
        wait->task();
        wait->task = nullptr;
        std::lock_guard lock(mutex_);
        wait->done = true;
        idle_or_stopped_.notify_all();
    });
    std::unique_lock lock(mutex_);
    idle_or_stopped_.wait(lock, [&] {
        return wait->done || (stopped_.load(std::memory_order_relaxed) && !running_);
    });
    return wait->done;
}

void RealLoop::run_until_stopped() {
    LFS_ASSERT(!in_loop());
    std::unique_lock lock(mutex_);
    idle_or_stopped_.wait(lock,
                          [this] { return stopped_.load(std::memory_order_relaxed) && !running_; });
}

void RealLoop::stop() {
    std::unique_lock lock(mutex_);
    stopped_.store(true, std::memory_order_relaxed);
    idle_or_stopped_.notify_all();  // with a runner, its last step notifies again
    if (!in_loop()) idle_or_stopped_.wait(lock, [this] { return !running_; });
}

void RealLoop::at_end_of_batch(Task idle) {
    LFS_ASSERT(in_loop());
    uint64_t due = 0;
    {
        std::lock_guard lock(mutex_);
        due = posted_;
    }
    idle_.push_back({due, std::move(idle)});
}

void RealLoop::offload(Task work, Task done) {
    if (!workers_) return;  // the loop is being destroyed
    const auto job = std::make_shared<Task>(std::move(work));
    workers_->run([job] { return (*job)(), false; }, std::move(done));
}

// --- running

// Requires: this thread has just taken the role of runner (running_ was set for it).
void RealLoop::drain(bool visitor) {
    runner_.store(&t_here, std::memory_order_relaxed);
    Nanos time = now();
    const Nanos until = time + options_.visit_limit;
    Nanos looked_at = time;
    int tasks = 0;
    while (next_batch()) {
        if (!batch_.empty()) {
            Task task = std::move(batch_.front());
            batch_.pop_front();
            task();
            task = nullptr;
            ++executed_;
        }
        run_due_idle();
        ++tasks;
        const Nanos began = std::exchange(time, now());
        turns_.add(time - began, time);
        if (!visitor) {
            if (tasks % kTasksPerLook == 0 || time - looked_at >= kLookEvery) {
                looked_at = time;
                bool rang = false;
                look(0, &rang);
            }
            run_timers_if_due();  // behind the look, which may have taken their ring
        } else if (tasks >= options_.tasks_per_visit || time >= until) {
            if (hand_over()) return;
        }
    }
}

// Makes sure that there is something to do; else gives up the role and returns false.
bool RealLoop::next_batch() {
    if (!stopped_.load(std::memory_order_relaxed) && !batch_.empty()) return true;
    std::lock_guard lock(mutex_);
    if (!stopped_.load(std::memory_order_relaxed)) {
        batch_.swap(queue_);
        if (!batch_.empty() || !idle_.empty()) return true;
    }
    // From here on, under the lock, the next post() finds a free loop: no wake-up is lost.
    runner_.store(nullptr, std::memory_order_relaxed);
    running_ = false;
    if (stopped_.load(std::memory_order_relaxed)) idle_or_stopped_.notify_all();
    return false;
}

// Runs what at_end_of_batch() was given, once the tasks that waited at that time have run. Bounded
// by count, not by an empty queue: under steady load the queue is never empty.
void RealLoop::run_due_idle() {
    const size_t count = idle_.size();  // those added meanwhile wait for the next round
    for (size_t i = 0; i < count; ++i) {
        if (stopped_.load(std::memory_order_relaxed)) return;
        if (idle_.front().due > executed_) return;
        Task task = std::move(idle_.front().task);
        idle_.pop_front();
        task();
    }
}

bool RealLoop::hand_over() {
    {
        std::lock_guard lock(mutex_);
        if (batch_.empty() && queue_.empty() && idle_.empty()) return false;  // done anyway
        runner_.store(nullptr, std::memory_order_relaxed);
        handed_over_ = true;
    }
    wake_own_thread();
    return true;
}

void RealLoop::wake_own_thread() {
    const uint64_t one = 1;
    ssize_t written = write(wake_fd_, &one, sizeof one);
    LFS_ASSERT(written == sizeof one);
}

bool RealLoop::watch(int fd, Task ready) {
    {
        std::lock_guard lock(watch_mutex_);
        watched_[fd] = std::make_shared<Task>(std::move(ready));
    }
    poll_for(poll_fd_, fd, EPOLLIN | EPOLLRDHUP | EPOLLET);
    return true;
}

void RealLoop::unwatch(int fd) {
    LFS_ASSERT(epoll_ctl(poll_fd_, EPOLL_CTL_DEL, fd, nullptr) == 0);
    std::lock_guard lock(watch_mutex_);
    watched_.erase(fd);
}

void RealLoop::own_thread() {
    for (;;) {
        bool rang = false;
        wait(&rang);
        bool take_over = false;
        {
            std::lock_guard lock(mutex_);
            if (quit_) return;
            take_over = std::exchange(handed_over_, false);
            // look() has queued tasks, and nobody has come for them.
            const bool free = !running_ && !stopped_.load(std::memory_order_relaxed);
            if (!take_over && free && !queue_.empty()) take_over = running_ = true;
        }
        if (take_over) drain(/*visitor=*/false);
        if (rang) timer_rang();
    }
}

void RealLoop::expect(int times) { looks_.store(times, std::memory_order_relaxed); }

bool RealLoop::await(int times, const std::function<bool()>& take) {
    constexpr int kLooksInARow = 8;
    if (std::lock_guard lock(mutex_); !queue_.empty() || !batch_.empty() || !idle_.empty())
        return false;
    for (int looks = 0; looks < times; ++looks) {
        if (looks % kLooksInARow == 0 && !give_way()) break;
        if (take()) return true;
    }
    return false;
}

// Between looks. Any thread that waits for this processor goes first: it may be the program itself.
// If he keeps it for a whole time slice, sleep is better for a while (false): who wakes up goes
// first.
bool RealLoop::give_way() {
    constexpr Nanos kTimeSlice = kMillisecond;
    const Nanos began = now();
    if (began < crowded_until_.load(std::memory_order_relaxed)) return false;
    sched_yield();
    if (now() - began > kTimeSlice)
        crowded_until_.store(began + 50 * kTimeSlice, std::memory_order_relaxed);
    return true;
}

// Until there is something to do: wide awake for a moment if that is likely to be enough. Looks are
// counted, not timed.
void RealLoop::wait(bool* rang) {
    for (int looks = looks_.exchange(0, std::memory_order_relaxed); looks > 0; --looks) {
        if (look(0, rang)) return;
        if (!give_way()) break;
    }
    look(-1, rang);
}

// Waits up to `timeout` ms (-1: for ever) and queues the tasks of the descriptors that are ready.
// False if there was nothing; `rang`: the timerfd was among it.
bool RealLoop::look(int timeout, bool* rang) {
    std::array<epoll_event, 64> events;
    const int count = epoll_wait(poll_fd_, events.data(), static_cast<int>(events.size()), timeout);
    if (count <= 0) return false;
    std::vector<std::shared_ptr<Task>> tasks;
    for (int i = 0; i < count; ++i) {
        const int fd = events[static_cast<size_t>(i)].data.fd;
        *rang = *rang || fd == timer_fd_;
        if (fd == timer_fd_ || fd == wake_fd_) {
            empty(fd);
            continue;
        }
        std::lock_guard lock(watch_mutex_);
        const auto found = watched_.find(fd);
        if (found == watched_.end()) continue;
        tasks.push_back(found->second);
        // The last bytes and the hang-up can share one edge. A reader that stops after a short read
        // needs a run for each. unwatch() in the first run cancels the second.
        if ((events[static_cast<size_t>(i)].events & EPOLLRDHUP) == 0) continue;
        tasks.push_back(std::make_shared<Task>([watcher = std::weak_ptr(found->second)] {
            if (const auto task = watcher.lock()) (*task)();
        }));
    }
    if (tasks.empty()) return true;
    std::lock_guard lock(mutex_);
    for (auto& task : tasks) {
        queue_.push_back([task = std::move(task)] { (*task)(); });
        ++posted_;
    }
    return true;
}

// --- timers

TimerId RealLoop::after(Nanos delay, Task task) {
    const Nanos when = now() + (delay > 0 ? delay : 0);
    std::lock_guard lock(timers_.mutex);
    const TimerId id = ++timers_.last;
    timers_.tasks.emplace(TimerKey{when, id}, std::move(task));
    timers_.times.emplace(id, when);
    const Nanos armed = timers_.armed_for.load(std::memory_order_relaxed);
    if (!timers_.firing && (armed == 0 || when < armed)) arm(when);
    return id;
}

void RealLoop::cancel(TimerId timer) {
    Task dropped;  // destroyed after the lock: what it holds may come back to us
    std::lock_guard lock(timers_.mutex);
    auto found = timers_.times.find(timer);
    if (found == timers_.times.end()) return;
    auto entry = timers_.tasks.find(TimerKey{found->second, timer});
    dropped = std::move(entry->second);
    timers_.tasks.erase(entry);
    timers_.times.erase(found);
    // The timerfd stays as it is: a ring too many is cheaper than a system call per cancel.
}

// Requires: timers_.mutex.
void RealLoop::arm(Nanos when) {
    timers_.armed_for.store(when, std::memory_order_relaxed);
    itimerspec spec{};
    spec.it_value.tv_sec = when / kSecond;
    spec.it_value.tv_nsec = when % kSecond;
    LFS_ASSERT(timerfd_settime(timer_fd_, TFD_TIMER_ABSTIME, &spec, nullptr) == 0);
}

void RealLoop::timer_rang() {
    {
        std::lock_guard lock(timers_.mutex);
        if (timers_.firing) return;
        timers_.armed_for.store(0, std::memory_order_relaxed);
        if (timers_.tasks.empty()) return;
        if (timers_.tasks.begin()->first.when > now()) {
            arm(timers_.tasks.begin()->first.when);
            return;
        }
        timers_.firing = true;
    }
    {
        std::lock_guard lock(mutex_);
        queue_.push_back([this] { run_due_timers(); });
        ++posted_;
        if (running_ || stopped_.load(std::memory_order_relaxed)) return;
        running_ = true;
    }
    drain(/*visitor=*/false);
}

// While the loop's own thread runs tasks nobody waits for the timerfd, so it asks the clock.
void RealLoop::run_timers_if_due() {
    const Nanos armed = timers_.armed_for.load(std::memory_order_relaxed);
    if (armed == 0 || armed > now()) return;
    {
        std::lock_guard lock(timers_.mutex);
        if (timers_.firing) return;
        timers_.firing = true;
    }
    run_due_timers();
}

// A timer leaves the table only when its turn has come, so that an earlier task can still cancel
// it.
void RealLoop::run_due_timers() {
    const Nanos limit = now();
    for (;;) {
        Task task;
        {
            std::lock_guard lock(timers_.mutex);
            auto first = timers_.tasks.begin();
            if (first == timers_.tasks.end() || first->first.when > limit ||
                stopped_.load(std::memory_order_relaxed)) {
                timers_.firing = false;
                timers_.armed_for.store(0, std::memory_order_relaxed);
                if (first != timers_.tasks.end()) arm(first->first.when);
                return;
            }
            timers_.times.erase(first->first.id);
            task = std::move(first->second);
            timers_.tasks.erase(first);
        }
        task();
    }
}

}  // namespace lumeofs
