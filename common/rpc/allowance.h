// SPDX-License-Identifier: Apache-2.0
// Allowance: how much of a daemon all connections of one key may have [101 a greedy key].
//
// A request counts until it is answered, also when its connection has gone. Bytes on their way in
// or out are counted anew every kCountEvery. A key that is over kBytesMax gets Errc::busy for new
// requests. That stops no frame that is half sent, and no answer that is never read: at twice as
// much its largest connections are closed. single-thread: the loop.
#pragma once

#include "common/base/limits.h"

namespace lumeofs {

struct Allowance {
    static constexpr size_t kConnectionsMax = kMaxSessions;  // twice the sessions of a key
    static constexpr uint64_t kBytesMax = uint64_t{256} << 20;
    static constexpr uint64_t kBytesPerRequest = 1'024;  // beside its own
    static constexpr Nanos kCountEvery = 100 * kMillisecond;

    size_t connections = 0;
    uint64_t asked = 0;     // bytes of requests
    uint64_t buffered = 0;  // at the last count

    bool is_used_up() const { return asked + buffered > kBytesMax; }
    bool must_shed() const { return asked + buffered > 2 * kBytesMax; }
};

}  // namespace lumeofs
