// SPDX-License-Identifier: Apache-2.0
// LeaseUse: the recent use of one file, which decides what lease to request and how long to keep
// it. Only performance depends on it. Pure; guarded by its inode.
#pragma once

#include <algorithm>
#include <utility>

#include "client/inode/write_buffer.h"
#include "common/env/loop.h"

namespace lumeofs::client {

class LeaseUse {
public:
    // --- events
    void granted_with_open(Nanos now) { granted_at_ = now; }
    void write_granted(Nanos now, Nanos waited) {
        *this = {};
        granted_at_ = now;
        turn_until_ = now + std::min(kTurnPerWait * waited, kTurnMax);
    }
    void read_refused() { quiet_reads_ = -kReadsAfterRefusal; }
    void read_requested() { quiet_reads_ = 0; }
    void span_exceeded() { is_scattered_ = bytes_written_ < WriteBuffer::kPieceBytes; }
    void lease_ended(bool had_quota) { had_quota_ = had_quota; }
    void data_read(Nanos now) { read_at_ = now; }
    void data_written(Nanos now, uint64_t bytes) {
        written_at_ = now;
        bytes_written_ += bytes;
    }
    void read_unleased(uint64_t version) {
        if (std::exchange(version_read_, version) != version)
            quiet_reads_ = std::min(quiet_reads_, 0);
        quiet_reads_ = std::min(quiet_reads_ + 1, kQuietReads);
    }

    // --- state
    bool has_stopped_changing() const { return quiet_reads_ == kQuietReads; }
    bool is_scattered() const { return is_scattered_; }  // the last partial lease was of little use
    bool had_quota() const { return had_quota_; }        // when the last lease ended
    Nanos granted_at() const { return granted_at_; }
    Nanos written_at() const { return written_at_; }
    Nanos used_at() const { return std::max({granted_at_, written_at_, read_at_}); }
    // A busy writer defers a revocation until then.
    Nanos turn_end() const {
        const Nanos pause = std::max(kWriterIdle, (written_at_ - granted_at_) / 2);
        return std::min(turn_until_, written_at_ + pause);
    }

private:
    // A busy writer's turn is a multiple of the time that it waited for the lease.
    static constexpr int kTurnPerWait = 8;
    static constexpr Nanos kTurnMax = 250 * kMillisecond;
    static constexpr Nanos kWriterIdle = 2 * kMillisecond;
    static constexpr int kQuietReads = 4;
    static constexpr int kReadsAfterRefusal = 1'000;

    Nanos granted_at_ = 0;
    Nanos turn_until_ = 0;
    Nanos written_at_ = 0;
    Nanos read_at_ = 0;
    uint64_t bytes_written_ = 0;  // under this lease
    uint64_t version_read_ = 0;   // by the last read without a lease
    int quiet_reads_ = 0;         // consecutive reads of that version
    bool is_scattered_ = false;
    bool had_quota_ = false;
};

}  // namespace lumeofs::client
