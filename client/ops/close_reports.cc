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

}  // namespace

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

void CloseReports::flush(StatusDone done) {
    log_.hurry(log_.end());
    log_.when_answered(log_.end(), [this, done = std::move(done)](const Status& logged) {
        if (!logged.is_ok()) return done(logged);
        // A write-back in the log learns of its commit only after this callback.
        loop_.post([this, done] {
            while (send_request()) {
            }
            flushes_.push_back({last_request_, done});
            end_flushes();
        });
    });
}

void CloseReports::end_flushes() {
    while (!flushes_.empty() &&
           (requests_.empty() || *requests_.begin() > flushes_.front().last_request)) {
        const StatusDone done = std::move(flushes_.front().done);
        flushes_.pop_front();
        done(ok_status());
    }
}

void CloseReports::send_committed() {
    if (!meta_.logs_changes()) waiting_.clear();
    while (requests_.size() < kCloseRequestsMax && loop_.now() >= quiet_until_ && send_request()) {
    }
    if (waiting_.empty()) return;
    timer_.start(std::max(quiet_until_ - loop_.now(), kCommitPoll), [this] { send_committed(); });
}

bool CloseReports::send_request() {
    wire::ClosedT op;
    std::erase_if(waiting_, [&](const Close& one) {
        const InodePtr inode = one.inode.lock();
        if (inode && inode->is_lost()) return true;
        const bool is_committed =
            !inode || !inode->dirty() || inode->unwritten.committed() >= one.last_change;
        if (!is_committed || log_.position_of(InodeId{one.file.ino()}) != 0 ||
            op.files.size() == kMaxClosedPerRequest)
            return false;
        op.files.push_back(one.file);
        return true;
    });
    if (op.files.empty()) return false;
    // A commit costs the metads as much as dozens of records, so a stream waits longer.
    if (op.files.size() < kMaxClosedPerRequest)
        quiet_until_ = loop_.now() + interval_ * (op.files.size() < kClosesOfStream ? 1 : 3);
    wire::MutationOpUnion any;
    any.Set(std::move(op));
    requests_.insert(++last_request_);
    meta_.mutate(
        Change::recovery, {}, std::move(any), [this, number = last_request_](const MetaAnswer&) {
            requests_.erase(number);
            end_flushes();
        });
    return true;
}

}  // namespace lumeofs::client
