// SPDX-License-Identifier: Apache-2.0
// StandbyGuards: the active guard's links to the other guards of a shared mount
// (docs/design/HANDOVER.md). It holds the lock, and never waits for a standby.
//
//   to a standby     mount_copy   all that continues the mount after a crash; text: our role
//                    stopping     please take over
//   from a standby   offer        a client that it has started, for a live upgrade
//   the verdict      replaced, with the lock, or failed, once that client cannot act (U2)
//
// single-thread: the guard.
#pragma once

#include <poll.h>

#include <list>
#include <vector>

#include "fuse/guard/client_process.h"
#include "fuse/guard/guard_directory.h"

namespace lumeofs::fusefs {

class StandbyGuards {
public:
    // `copy` is kept current. It is empty until a client has served.
    StandbyGuards(const GuardDirectory& directory,
                  OwnedFd lock,
                  std::string role,
                  std::optional<GuardPacket>& copy);

    const std::optional<GuardPacket>& copy() const { return copy_; }
    const GuardDirectory& directory() const { return directory_; }
    void add_sources(std::vector<pollfd>& sources) const;
    void serve();
    // Before the client reads a request (U4).
    void publish(GuardPacket copy);
    void ask_for_successor();
    bool is_leaving() const { return is_leaving_; }

    bool has_offer() const { return offer_.has_value(); }
    ClientProcess take_offer();  // one of the next two calls must follow
    void confirm_offer();
    void reject_offer(const std::string& why);

private:
    void receive_offers(GuardLink& link);

    const GuardDirectory& directory_;
    const OwnedFd lock_;
    const std::string role_;
    std::optional<GuardPacket>& copy_;
    OwnedFd listener_;
    std::list<GuardLink> links_;
    GuardLink* offering_ = nullptr;  // it awaits a verdict
    std::optional<GuardPacket> offer_;
    bool is_leaving_ = false;
};

}  // namespace lumeofs::fusefs
