// SPDX-License-Identifier: Apache-2.0
#include "common/rpc/resolver.h"

#include <pthread.h>

#include <algorithm>
#include <mutex>
#include <tuple>
#include <utility>

#include "common/base/log.h"

namespace lumeofs {
namespace {

constexpr size_t kNamesBeforePruning = 1'024;

// False if the process is at its limit of threads or memory, where std::thread would terminate it.
bool start_lookup_thread(Task work) {
    auto owned = std::make_unique<Task>(std::move(work));
    const auto run = [](void* task) -> void* {
        (*std::unique_ptr<Task>(static_cast<Task*>(task)))();
        return nullptr;
    };
    pthread_t thread = {};
    if (pthread_create(&thread, nullptr, run, owned.get()) != 0) return false;
    std::ignore = owned.release();
    pthread_detach(thread);
    return true;
}

}  // namespace

struct Resolver::Mailbox {
    std::mutex mutex;
    Loop* loop = nullptr;  // null once the resolver is gone
};

Resolver::Resolver(Loop& loop, LookUp look_up)
    : loop_(loop), look_up_(std::move(look_up)), mailbox_(std::make_shared<Mailbox>()) {
    mailbox_->loop = &loop;
}

Resolver::~Resolver() {
    const std::lock_guard lock(mailbox_->mutex);
    mailbox_->loop = nullptr;
}

void Resolver::resolve(const std::string& name, Nanos deadline, Done done) {
    if (entries_.size() >= kNamesBeforePruning && !entries_.contains(name)) {
        std::erase_if(entries_, [](const auto& one) {
            const Entry& old = one.second;
            return old.addresses.empty() && !old.is_running && old.waiting.empty();
        });
    }
    const Nanos now = loop_.now();
    Entry& entry = entries_[name];
    if (!entry.is_running && now >= entry.fresh_until) begin_lookup(name, entry);
    Nanos until = entry.is_running ? deadline : now;
    if (!entry.addresses.empty()) until = std::min(until, entry.began_at + kPatience);
    entry.waiting.emplace(++last_waiter_, std::move(done));
    answer_after(std::max<Nanos>(until - now, 0), name, last_waiter_);
}

// The answer comes by a timer: post() could run tasks here, under the destructor's lock.
void Resolver::begin_lookup(const std::string& name, Entry& entry) {
    entry.is_running = true;
    entry.began_at = loop_.now();
    Task work = [this, name, look_up = look_up_, box = mailbox_, alive = lifetime_.watch()] {
        const Result<Hosts> answer = look_up(name);
        const std::lock_guard lock(box->mutex);
        if (box->loop == nullptr) return;
        box->loop->after(0, [this, name, answer, alive] {
            if (!alive.expired()) lookup_ended(name, answer);
        });
    };
    if (!start_lookup_thread(std::move(work)))
        lookup_ended(name, Status(Errc::disconnected, "cannot start a thread to resolve " + name));
}

void Resolver::lookup_ended(const std::string& name, const Result<Hosts>& answer) {
    Entry& entry = entries_.at(name);
    entry.is_running = false;
    entry.fresh_until = loop_.now() + kFresh;
    if (answer) {
        entry.addresses = *answer;
    } else if (entry.failure.is_ok() && !entry.addresses.empty()) {
        LFS_LOG(warn, "{}: using its last known address", answer.status().text());
    }
    entry.failure = answer.status();
    for (const auto& [waiter, done] : entry.waiting) answer_after(0, name, waiter);
}

void Resolver::answer_after(Nanos delay, const std::string& name, uint64_t waiter) {
    loop_.after(delay, lifetime_.guard([this, name, waiter] {
        if (!entries_.contains(name)) return;
        Entry& entry = entries_.at(name);
        const auto taken = entry.waiting.extract(waiter);
        if (taken.empty()) return;
        if (!entry.addresses.empty()) return taken.mapped()(entry.addresses);
        if (!entry.failure.is_ok()) return taken.mapped()(entry.failure);
        taken.mapped()(Status(Errc::timeout, "DNS does not answer for " + name));
    }));
}

}  // namespace lumeofs
