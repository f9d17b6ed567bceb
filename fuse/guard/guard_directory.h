// SPDX-License-Identifier: Apache-2.0
// GuardDirectory: the files through which the guards of a shared mount find each other and elect
// the active one (common/admin/shared_mount.h). Move-only.
//
// In the lock file, the active guard has a write lock on byte 0, and every guard a read lock on
// byte 1. Its content is the generation of the current client, as 8 bytes.
#pragma once

#include <string>

#include "common/base/result.h"
#include "fuse/guard/guard_link.h"

namespace lumeofs::fusefs {

class GuardDirectory {
public:
    static Result<GuardDirectory> enter(const std::string& path);

    // Empty if another guard is active. The lock can be sent to a successor with its descriptor.
    OwnedFd try_lock() const;
    uint64_t generation() const;
    bool set_generation(uint64_t generation) const;

    OwnedFd listen() const;     // non-blocking; requires the lock
    GuardLink connect() const;  // closed if no guard listens
    void report_failure(const Status& why) const;

private:
    OwnedFd open_file(const char* name) const;

    OwnedFd directory_;
    OwnedFd lock_file_;
};

}  // namespace lumeofs::fusefs
