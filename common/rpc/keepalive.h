// SPDX-License-Identifier: Apache-2.0
// TCP keepalive. A host that loses power closes none of its connections, and by default the kernel
// keeps the idle ones, and so their buffers, for over two hours. Thread-safe.
#pragma once

namespace lumeofs {

// An idle connection then fails at most two minutes after the other host last responded.
void enable_keepalive(int socket);

}  // namespace lumeofs
