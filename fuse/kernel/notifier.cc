// SPDX-License-Identifier: Apache-2.0
#include "fuse/kernel/notifier.h"

#include <algorithm>
#include <utility>

#include "common/base/log.h"
#include "fuse/kernel/device.h"

namespace lumeofs::fusefs {

Notifier::Notifier(RealLoop& loop, fuse_session* session) : loop_(loop), session_(session) {}

Notifier::~Notifier() {
    {
        std::lock_guard lock(mutex_);
        ended_ = true;
    }
    changed_.notify_all();
    for (std::thread& thread : threads_) thread.join();
}

void Notifier::Waiting::finish(uint64_t number) {
    if (const auto call = calls.extract(number)) call.mapped()();
}

void Notifier::forget(fuse_ino_t parent, std::string name, std::function<void()> done) {
    order({parent, std::move(name), {}, kForEver}, std::move(done));
}

void Notifier::expire(fuse_ino_t parent,
                      std::vector<std::string> names,
                      std::function<void()> done) {
    if (!waiting_->ended)
        order({parent, "", {}, kForEver, 0, 0, std::move(names)}, std::move(done));
}

void Notifier::forget_pages(fuse_ino_t ino,
                            std::vector<client::DataRange> ranges,
                            std::function<void()> done) {
    in_turn(ino, {Order{ino, "", std::move(ranges)}, std::move(done)});
}

void Notifier::raise_size(fuse_ino_t ino, uint64_t size, std::function<void()> done) {
    if (size > 0) return in_turn(ino, {Order{ino, "", {}, kPatience, size}, std::move(done)});
    turns_.contains(ino) ? in_turn(ino, {std::nullopt, std::move(done)}) : done();
}

void Notifier::in_turn(fuse_ino_t ino, Turn turn) {
    turns_[ino].push_back(std::move(turn));
    if (turns_[ino].size() == 1) next_turn(ino);
}

void Notifier::next_turn(fuse_ino_t ino) {
    const auto end = [this, ino] {
        std::deque<Turn>& turns = turns_.at(ino);
        do {
            turns.front().done();
            turns.pop_front();
        } while (!turns.empty() && !turns.front().order);
        turns.empty() ? void(turns_.erase(ino)) : next_turn(ino);
    };
    order(*turns_.at(ino).front().order, end);
}

void Notifier::sweep(fuse_ino_t ino,
                     std::vector<client::DataRange> ranges,
                     std::function<void()> done) {
    order({ino, "", std::move(ranges), kForEver}, std::move(done));
}

void Notifier::order(Order order, std::function<void()> done) {
    if (waiting_->ended) return done();
    order.number = ++waiting_->last;
    if (order.patience != kForEver)
        loop_.after(order.patience,
                    [waiting = waiting_, number = order.number] { waiting->finish(number); });
    waiting_->calls[order.number] = std::move(done);
    {
        std::lock_guard lock(mutex_);
        orders_.push_back(std::move(order));
        if (orders_.size() > idle_ && threads_.size() < kThreadsMax)
            threads_.emplace_back([this] { run(); });
    }
    changed_.notify_one();
}

void Notifier::end() {
    waiting_->ended = true;
    while (!waiting_->calls.empty()) waiting_->finish(waiting_->calls.begin()->first);
}

void Notifier::run() {
    std::unique_lock lock(mutex_);
    for (;;) {
        ++idle_;
        changed_.wait(lock, [this] { return ended_ || !orders_.empty(); });
        --idle_;
        if (ended_) return;
        Order order = std::move(orders_.front());
        orders_.pop_front();
        lock.unlock();
        int rc = 0;
        for (const client::DataRange& range : order.ranges) {
            rc = fuse_lowlevel_notify_inval_inode(session_,
                                                  order.ino,
                                                  static_cast<off_t>(range.offset),
                                                  static_cast<off_t>(range.length));
        }
        if (order.size > 0) fusefs::raise_size(fuse_session_fd(session_), order.ino, order.size);
        if (!order.name.empty())
            rc = fuse_lowlevel_notify_inval_entry(
                session_, order.ino, order.name.c_str(), order.name.size());
        LFS_LOG(debug, "the kernel was told to forget {}/{}: {}", order.ino, order.name, rc);
        const bool obeyed = std::ranges::all_of(order.expired, [&](const std::string& name) {
            return expire_name(fuse_session_fd(session_), order.ino, name);
        });
        loop_.post([waiting = waiting_, number = order.number, obeyed] {
            obeyed ? waiting->finish(number) : void(waiting->calls.erase(number));
        });
        lock.lock();
    }
}

}  // namespace lumeofs::fusefs
