// SPDX-License-Identifier: Apache-2.0
#include "fuse/serving/activity.h"

namespace lumeofs::fusefs {
namespace {

constexpr Nanos kNamingPatience = 200 * kMillisecond;  // then the log goes on without a command

}  // namespace

void Activity::start() {
    if (is_on()) return;
    counts_since_ = loop_.now();
    timer_.repeat(kInterval, [this] { tick(); });
}

void Activity::stop() {
    timer_.stop();
    counts_ = last_counts_ = {};
    last_interval_ = 0;
    logs_.clear();
    processes_.clear();
}

void Activity::tick() {
    const Nanos now = loop_.now();
    last_counts_ = std::exchange(counts_, {});
    last_interval_ = now - std::exchange(counts_since_, now);
    processes_.clear();
    std::erase_if(logs_,
                  [now](const auto& log) { return now - log.second.read_at >= kIdleTimeout; });
    if (logs_.empty() && now - reported_at_ >= kIdleTimeout) stop();
}

void Activity::begin(Operation* op) {
    op->began = loop_.now();
    if (op->thread <= 0) return;
    if (const auto known = processes_.find({op->uid, op->thread}); known != processes_.end()) {
        op->process = known->second;
        return;
    }
    if (unnamed_.size() == ActivityCounts::kKeysMax) return;
    if (processes_.size() == ActivityCounts::kKeysMax) processes_.erase(processes_.begin());
    op->process = processes_[{op->uid, op->thread}] = std::make_shared<Process::element_type>();
    unnamed_.emplace_back(op->thread, op->process);
    name_processes();
}

void Activity::name_processes() {
    if (naming_ || unnamed_.empty()) return;
    const auto batch = std::exchange(unnamed_, {});
    const auto found = std::make_shared<std::vector<ProcessFacts>>();
    const Task work = [batch, found, read = read_] {
        for (const auto& one : batch) {
            const ProcessFacts facts = read(one.first);
            found->push_back({facts.pid, facts.command, facts.uid});
        }
    };
    naming_ = side_.start(work, [this, batch, found] {
        for (size_t i = 0; i < batch.size(); ++i) *batch[i].second = (*found)[i];
        const std::unique_ptr<SideJob> ended = std::exchange(naming_, nullptr);
        name_processes();
    });
}

void Activity::end(Operation op) {
    if (!is_on()) return;
    op.ended = loop_.now();
    counts_.add(op);
    for (auto& [id, log] : logs_) {
        if (!may_watch(log.viewer, op.uid)) continue;
        if (log.operations.size() == kLogEntriesMax) {
            log.operations.pop_front();
            ++log.dropped;
        }
        log.operations.push_back(op);
    }
}

wire::ActivityT Activity::report(uint32_t viewer) {
    reported_at_ = loop_.now();
    start();
    wire::ActivityT out = last_counts_.report(viewer);
    out.interval_ns = last_interval_;
    return out;
}

Result<Activity::LogPage> Activity::read_log(uint64_t id, uint32_t viewer, size_t limit) {
    // The descriptor may have passed to another user.
    if (logs_.contains(id) && logs_.at(id).viewer != viewer) close_log(id);
    LogPage page{.is_first = !logs_.contains(id)};
    const auto own = std::ranges::count_if(
        logs_, [viewer](const auto& log) { return log.second.viewer == viewer; });
    if (page.is_first &&
        (static_cast<size_t>(own) >= kLogsPerUser || (viewer != 0 && logs_.size() >= kLogsMax)))
        return Status(Errc::busy, "too many logs of this mount are being read; stop one");
    start();
    Log& log = logs_[id];
    log.viewer = viewer;
    log.read_at = loop_.now();
    page.dropped = std::exchange(log.dropped, 0);
    for (; !log.operations.empty() && page.operations.size() < limit; log.operations.pop_front()) {
        Operation& op = log.operations.front();
        if (op.process && !*op.process && log.read_at - op.began < kNamingPatience) break;
        page.operations.push_back(std::move(op));
    }
    return page;
}

}  // namespace lumeofs::fusefs
