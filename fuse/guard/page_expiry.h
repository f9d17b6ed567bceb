// SPDX-License-Identifier: Apache-2.0
// PageExpiry: the kernel serves a cached read without a request, also when the client is stopped,
// hung or dead and its leases have expired. The guard then invalidates the pages of the open files,
// so that such a read waits for the client. single-thread: the guard.
#pragma once

#include "fuse/guard/guard_link.h"

namespace lumeofs::fusefs {

class PageExpiry {
public:
    // `serving` is the client's message of that kind, with its ledger.
    void check(const GuardPacket& serving, int device);

private:
    Nanos expired_ = 0;  // the last deadline that was acted on
};

}  // namespace lumeofs::fusefs
