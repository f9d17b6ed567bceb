// SPDX-License-Identifier: Apache-2.0
// The least work of a replicated log: three processes on loopback, without TLS or elections.
//
// The leader takes all bytes that have arrived as one batch. It echoes them once it and the first
// follower have synced them. The second follower gets the batches at most every 5 ms.
// A process exits when its connection closes.
#pragma once

#include <string_view>

namespace lumeofs::commit {

// Returns a connection to the leader. The logs are unnamed files in `directory`.
int start_replicas(const char* directory);

void send_all(int link, std::string_view bytes);

}  // namespace lumeofs::commit
