// SPDX-License-Identifier: Apache-2.0
// Admission: whether an operation may begin, or continue after a wait. A lost file (lease.h) admits
// none. single-thread: the loop.
#pragma once

#include <utility>

#include "client/inode/inode.h"

namespace lumeofs::client {

// The error of an operation that is not admitted.
inline Status file_lost_error() { return {Errc::io, "the session was ended"}; }

// False: the operation has been refused through `done`.
template <typename Answer>
bool admit(const Inode& inode, const Answer& done) {
    if (!inode.is_lost()) return true;
    done(file_lost_error());
    return false;
}

// Keeps the file open at the leader until the returned callback runs.
template <typename Callback>
auto keep_open(InodePtr inode, Callback then) {
    inode->opens.operation_began();
    return [inode = std::move(inode), then = std::move(then)](const auto&... results) {
        inode->opens.operation_ended();
        then(results...);
    };
}

// Wraps a callback that has no purpose once the file is lost.
template <typename Callback>
auto unless_lost(InodePtr inode, Callback then) {
    return [inode = std::move(inode), then = std::move(then)](const auto&... results) {
        if (!inode->is_lost()) then(results...);
    };
}

}  // namespace lumeofs::client
