// SPDX-License-Identifier: Apache-2.0
// MountChannel: the caller's end of a mount's control channel (common/admin/mount_control.h).
// Blocking; single-thread: main.
#pragma once

#include <memory>

#include "common/admin/api.h"

namespace lumeofs::cli {

class MountChannel {
public:
    // At the highest directory of its mount that is above the canonical `path` and can be opened.
    static Result<std::shared_ptr<MountChannel>> open(const std::string& path);
    MountChannel(int fd, std::string root) : fd_(fd), root_(std::move(root)) {}
    ~MountChannel();
    MountChannel(const MountChannel&) = delete;
    MountChannel& operator=(const MountChannel&) = delete;

    const std::string& root() const { return root_; }
    // The arguments `path` and `to` are canonical paths of this host. It waits for an election.
    ApiAnswer ask(ApiRequest request) const;

private:
    ApiAnswer exchange(const std::string& request) const;
    ApiAnswer failure(int error) const;

    const int fd_;
    const std::string root_;
};

}  // namespace lumeofs::cli
