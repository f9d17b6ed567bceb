// SPDX-License-Identifier: Apache-2.0
#include "fuse/sync/trigger_files.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <linux/fuse.h>

#include <cerrno>
#include <cstring>

#include "common/env/daemon.h"

namespace lumeofs::fusefs {
namespace {

constexpr int kArmingAttempts = 3;  // the kernel may skip a read-ahead if memory is short
constexpr uint64_t kTriggerValidSeconds = uint64_t{1} << 24;

fuse_attr trigger_attributes(uint64_t node) {
    fuse_attr attr = {};
    attr.ino = node;
    attr.size = kTriggerPages * static_cast<uint64_t>(getpagesize());
    attr.mode = S_IFREG | S_IRUSR | S_IWUSR;
    attr.nlink = 1;
    return attr;
}

Status arming_failure(const Arming& arming, int error) {
    // No cause is shown: nothing needs a sync, and the first change after a remount tries again.
    if (error == EROFS) return Status(Errc::canceled);
    if (error == EAGAIN || error == ECANCELED) return {Errc::opnotsupp, arming.step};
    return {Errc::opnotsupp, fmt::format("{} ({})", arming.step, std::strerror(error))};
}

}  // namespace

TriggerFiles::TriggerFiles(RealLoop& loop, Session& session, Events events)
    : session_(session),
      events_(std::move(events)),
      first_node_(kFirstNode + system_random() % (kNodes / 2)),
      next_node_(first_node_),
      thread_(loop, kTriggerThread) {}

// --- arming and closing

void TriggerFiles::arm() { try_arming(1); }

void TriggerFiles::try_arming(int number) {
    const auto shared = std::make_shared<Arming>();
    shared->is_new_mount = next_node_ == first_node_ && !session_.is_successor();
    shared->node = next_node_++;
    shared->mount_point = session_.options().mount_point;
    shared->device = session_.device();
    attempt_ = Attempt{shared, number};
    const auto lowered = [this](int error) {
        release_requests();
        if (error != 0) return end_attempt(error);
        run_step(&TriggerCalls::finish, [this](int result) { end_attempt(result); });
    };
    const auto begun = [this, shared, lowered](int error) {
        if (!is_being_armed(shared->node)) return;
        if (error != 0) return lowered(error);
        if (!shared->is_raised) answer_read(1);
        run_step(&TriggerCalls::lower_size, lowered);
    };
    run([shared](TriggerCalls& calls) { return calls.begin(shared); }, begun);
}

void TriggerFiles::run_step(int (TriggerCalls::*step)(Arming&), std::function<void(int)> next) {
    const std::shared_ptr<Arming> shared = attempt_->shared;
    run([shared, step](TriggerCalls& calls) { return (calls.*step)(*shared); },
        [this, shared, next](int error) {
            if (is_being_armed(shared->node)) next(error);
        });
}

void TriggerFiles::release_requests() {
    attempt_->holds = false;
    answer_write();
    answer_read(0);
    answer_read(1);
}

void TriggerFiles::end_attempt(int error) {
    const Attempt ended = *std::exchange(attempt_, std::nullopt);
    const uint64_t node = ended.shared->node;
    // The flusher waits for that answer now, so it cannot reach the next trigger too early.
    if (ended.has_fired) return try_arming(ended.number);
    if (error == 0 && !ended.is_synchronous) {
        armed_ = node;
        return events_.armed({});
    }
    const Status failure = ended.is_synchronous ? Status(Errc::canceled, "it has the option sync")
                                                : arming_failure(*ended.shared, error);
    // The close waits for the write, and so for a full queue of background requests.
    run([node](TriggerCalls& calls) { return calls.close(node); });
    if (error == EAGAIN && ended.number < kArmingAttempts) return try_arming(ended.number + 1);
    run(&TriggerCalls::leave);
    events_.armed(failure);
}

Task TriggerFiles::take_write_backs() {
    if (untaken_.empty()) return nullptr;
    return [this, requests = std::exchange(untaken_, {})] {
        for (const uint64_t unique : requests) {
            const auto held = write_backs_.extract(unique);
            if (!held) continue;
            answer_attributes(unique, held.mapped());
            run([node = held.mapped()](TriggerCalls& calls) { return calls.close(node); });
        }
    };
}

void TriggerFiles::close() {
    if (attempt_) {
        attempt_->shared->is_over = true;
        release_requests();
    }
    attempt_.reset();
    armed_ = 0;
    untaken_.clear();
    for (const auto& [unique, node] : std::exchange(write_backs_, {}))
        answer_attributes(unique, node);
    run(&TriggerCalls::close_all);
}

bool TriggerFiles::is_closed() const {
    return armed_ == 0 && !attempt_ && write_backs_.empty() && !thread_.is_busy();
}

// A waiting syncfs returns when the connection ends, which is after the last write-back.
void TriggerFiles::end() {
    has_ended_ = true;
    if (attempt_) attempt_->shared->is_over = true;
    write_backs_.clear();
    thread_.end();
}

void TriggerFiles::run(Thread::Job job, Thread::Done done) {
    jobs_.emplace_back(std::move(job), std::move(done));
    run_next();
}

void TriggerFiles::run_next() {
    if (has_ended_ || thread_.is_busy() || jobs_.empty()) return;
    auto next = std::move(jobs_.front());
    jobs_.pop_front();
    thread_.run(std::move(next.first), [this, done = std::move(next.second)](int error) {
        run_next();
        if (done) done(error);
    });
}

// --- requests

bool TriggerFiles::answer(View request) {
    const auto& header = *reinterpret_cast<const fuse_in_header*>(request.data());
    if (header.nodeid - kFirstNode < kNodes) {
        if (awaits_reply(header)) answer_node(header, request);
        return true;
    }
    if (header.opcode == FUSE_INTERRUPT)
        return write_backs_.contains(get_le<uint64_t>(request.data() + sizeof header));
    return attempt_ && header.pid != 0 &&
           static_cast<pid_t>(header.pid) == attempt_->shared->thread &&
           session_.own_files().answer_own(request);
}

// No answer may be ENOSYS, which the kernel would remember for the whole mount.
void TriggerFiles::answer_node(const fuse_in_header& header, View request) {
    const uint8_t* const arguments = request.data() + sizeof header;
    const bool is_current = is_being_armed(header.nodeid) && attempt_->holds;
    int error = 0;
    switch (header.opcode) {
        case FUSE_LOOKUP: {
            error = ESTALE;
            if (!is_current) break;
            fuse_entry_out entry = {};
            entry.nodeid = header.nodeid;
            entry.attr_valid = kTriggerValidSeconds;
            entry.attr = trigger_attributes(header.nodeid);
            return void(session_.reply(header.unique, 0, bytes_of(entry)));
        }
        case FUSE_OPEN: {
            error = EACCES;
            if (!is_current) break;
            // Only the close of the reading descriptor cleans the inode.
            const bool writes = (get_le<uint32_t>(arguments) & O_ACCMODE) != O_RDONLY;
            fuse_open_out opened = {};
            opened.open_flags = FOPEN_KEEP_CACHE | (writes ? FOPEN_NOFLUSH : 0);
            return void(session_.reply(header.unique, 0, bytes_of(opened)));
        }
        case FUSE_WRITE:
            error = EIO;
            if (!is_current) break;
            attempt_->write = header.unique;
            attempt_->shared->has_write = true;
            return;
        case FUSE_READ:
            if (!is_current) break;
            return on_read(header.unique,
                           reinterpret_cast<const fuse_read_in*>(arguments)->offset /
                               static_cast<uint64_t>(getpagesize()));
        case FUSE_SETATTR: return on_write_back(header);
        case FUSE_GETATTR: return answer_attributes(header.unique, header.nodeid);
        case FUSE_GETXATTR: error = ENODATA; break;
        case FUSE_FSYNC:
        case FUSE_FLUSH:
        case FUSE_RELEASE: break;
        default: error = EPERM;
    }
    session_.reply(header.unique, error);
}

void TriggerFiles::on_read(uint64_t unique, uint64_t page) {
    if (page >= kTriggerPages) return void(session_.reply(unique, 0));
    attempt_->reads[page] = unique;
    if (page == 1) return answer_write();
    if (attempt_->write != 0) return answer_read(0);
    attempt_->shared->has_reread = true;
}

void TriggerFiles::answer_read(size_t page) {
    if (const uint64_t unique = std::exchange(attempt_->reads[page], 0))
        session_.reply(unique, 0, Bytes(static_cast<size_t>(getpagesize())));
}

void TriggerFiles::answer_write() {
    if (attempt_->write == 0) return;
    const fuse_write_out written = {(kTriggerPages + 1) * static_cast<uint32_t>(getpagesize()), 0};
    session_.reply(std::exchange(attempt_->write, 0), 0, bytes_of(written));
}

void TriggerFiles::on_write_back(const fuse_in_header& header) {
    const uint64_t node = header.nodeid;
    const bool is_own = node >= first_node_ && node < next_node_;
    const bool is_early = is_being_armed(node);
    const bool is_by_writer =
        is_early && static_cast<pid_t>(header.pid) == attempt_->shared->writer;
    if (is_by_writer) attempt_->is_synchronous = true;
    const bool is_closing = is_own && !is_early && node != armed_;
    if (is_by_writer || is_closing) return answer_attributes(header.unique, node);
    write_backs_[header.unique] = node;
    untaken_.push_back(header.unique);
    if (is_early) return void(attempt_->has_fired = true);
    if (is_own) armed_ = 0;
    events_.fired(is_own);
}

void TriggerFiles::answer_attributes(uint64_t unique, uint64_t node) {
    fuse_attr_out out = {};
    out.attr_valid = kTriggerValidSeconds;
    out.attr = trigger_attributes(node);
    session_.reply(unique, 0, bytes_of(out));
}

}  // namespace lumeofs::fusefs
