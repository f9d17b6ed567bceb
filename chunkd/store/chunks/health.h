// SPDX-License-Identifier: Apache-2.0
// Health: whether one disk is in use. A failed sync or write takes it out for good (I3), and so
// does what cannot be read of its index: from then on all that is asked of it answers error().
// single-thread: the chunkd loop.
#pragma once

#include <functional>
#include <string>

#include "chunkd/store/types.h"
#include "common/base/status.h"

namespace lumeofs::store {

class Health {
public:
    // `taken_out` is called once, in the middle of the work that failed.
    Health(uint32_t disk, std::string dir, std::function<void(const Status& why)> taken_out)
        : disk_(disk), dir_(std::move(dir)), taken_out_(std::move(taken_out)) {}

    uint32_t disk() const { return disk_; }
    void renumber(uint32_t disk) { disk_ = disk; }  // before it is in use
    const std::string& dir() const { return dir_; }
    bool ok() const { return state_ == DiskState::ok; }
    DiskState state() const { return state_; }
    const std::string& reason() const { return reason_; }
    Status error() const { return Status(Errc::io, dir_ + " was taken offline: " + reason_); }

    // Work on the disk ended with `status`, which is passed on. Errors take the disk out; for
    // check() `corrupt` and `nospc` are none, and a shortage of the process becomes `busy`.
    Status check(const Status& status);
    Status require(const Status& status);
    void take_out(DiskState state, const Status& why);
    void close();  // as take_out(), on request
    bool is_closed() const { return closed_; }
    void note_stalled(bool stalled);  // logs the start of a stall
    void note_waiting(const Status& why);

    DiskIo reads, writes;

private:
    uint32_t disk_;
    const std::string dir_;
    const std::function<void(const Status&)> taken_out_;
    DiskState state_ = DiskState::ok;
    std::string reason_;
    bool stalled_ = false;
    bool closed_ = false;
};

}  // namespace lumeofs::store
