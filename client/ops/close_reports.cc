// SPDX-License-Identifier: Apache-2.0
#include "client/ops/close_reports.h"

#include <algorithm>
#include <utility>

#include "common/wire/bounds.h"

namespace lumeofs::client {
namespace {

constexpr size_t kUnreportedClosesMax = 65'536;  // while the leader is away
constexpr size_t kCloseRequestsMax = 2;          // they take slots from the programs
constexpr size_t kClosesOfStream = 8;
constexpr Nanos kCommitPoll = 10 * kMillisecond;
constexpr Nanos kPauseAfterRefusedClose = 10 * kSecond;

}  // namespace

bool CloseReports::Close::is_committed() const {
    const InodePtr open = inode.lock();
    return !open || !open->dirty() || open->unwritten.committed() >= last_change;
}

void CloseReports::released(const Handle& file) {
    if (!meta_.logs_changes() || !file.writer || waiting_.size() >= kUnreportedClosesMax) return;
    const uint32_t uid = file.owner ? file.owner->uid : file.author ? file.author->uid : UINT32_MAX;
    waiting_.push_back({file.inode, file.inode->last_change(), {file.ino.value, uid}});
    if (!timer_.running() || interval_ == 0) send_committed();
}

void CloseReports::send_now() {
    quiet_until_ = 0;
    send_committed();
}

void CloseReports::hurry() {
    interval_ = 0;
    send_now();
}

void CloseReports::stop() {
    hurry();
    waiting_.clear();
    timer_.stop();
}

void CloseReports::send_committed() {
    if (!meta_.logs_changes()) waiting_.clear();
    while (!waiting_.empty() && requests_ < kCloseRequestsMax && loop_.now() >= quiet_until_ &&
           followers_.empty()) {
        wire::ClosedT op;
        std::erase_if(waiting_, [&](const Close& one) {
            const InodePtr inode = one.inode.lock();
            if (inode && inode->is_lost()) return true;
            if (!one.is_committed() || log_.position_of(InodeId{one.file.ino()}) != 0 ||
                op.files.size() == kMaxClosedPerRequest)
                return false;
            op.files.push_back(one.file);
            return true;
        });
        if (op.files.empty()) break;
        // A commit costs the metads as much as dozens of records, so a stream waits longer.
        if (op.files.size() < kMaxClosedPerRequest)
            quiet_until_ = loop_.now() + interval_ * (op.files.size() < kClosesOfStream ? 1 : 3);
        wire::MutationOpUnion any;
        any.Set(std::move(op));
        ++requests_;
        meta_.mutate(
            Change::recovery, {}, std::move(any), [this](const MetaAnswer&) { request_ended(); });
    }
    if (waiting_.empty()) return;
    timer_.start(std::max(quiet_until_ - loop_.now(), kCommitPoll), [this] { send_committed(); });
}

void CloseReports::request_ended() {
    if (--requests_ > 0) return;
    for (const Task& again : std::exchange(followers_, {})) again();
}

// --- ahead of a change

bool CloseReports::awaits_data_of(InodeId file) const {
    return may_log() && std::ranges::any_of(waiting_, [file](const Close& one) {
               return one.file.ino() == file.value && !one.is_committed();
           });
}

bool CloseReports::precede(const Task& again) {
    if (!may_log()) return true;
    if (requests_ > 0) return followers_.push_back(again), false;
    bool lacks_room = false;
    std::erase_if(waiting_, [&](const Close& one) {
        const InodePtr inode = one.inode.lock();
        if (inode && inode->is_lost()) return true;
        if (!one.is_committed() && !inode->unwritten.is_all_in_log()) return false;
        lacks_room = lacks_room || log_.full();
        if (!lacks_room) append_to_log(one);
        return !lacks_room;
    });
    if (lacks_room) log_.wait_for_room(again);
    return !lacks_room;
}

// It touches no inode, and its failure costs the log nothing.
void CloseReports::append_to_log(const Close& close) {
    wire::ClosedT op;
    op.files.push_back(close.file);
    NameLog::Entry entry;
    entry.op.op.Set(std::move(op));
    entry.op.caller = std::make_unique<wire::CallerT>();
    entry.op.time_ns = log_.next_time();
    entry.done = [this, close](const MetaAnswer& answer) {
        if (answer.status.code() != Errc::inval) return;
        refused_until_ = loop_.now() + kPauseAfterRefusedClose;
        waiting_.push_back(close);
        send_committed();
    };
    log_.append(std::move(entry));
}

}  // namespace lumeofs::client
