// SPDX-License-Identifier: Apache-2.0
// The control channel from `lumeofs` to a mount on its host: an ioctl on an open directory. The
// kernel names the caller, and no overlay or NFS server forwards it under other credentials.
//
// A request is a JSON object with `route`, `arguments` and the number of its `descriptor`; its
// reply has `status` and `body`. An empty request fetches the next piece of a long reply.
// The two sides may be of different releases.
#pragma once

#include <sys/ioctl.h>

#include <cstdint>

namespace lumeofs {

struct ControlMessage {
    uint32_t size = 0;  // of `text`
    uint32_t more = 0;  // bytes of the reply that follow
    char text[16'368] = {};
};
inline constexpr unsigned kControlCommand = _IOWR('L', 0xc1, ControlMessage);

// An ioctl also works through a read-only mount. Before a change the mount therefore answers with
// this status, and the caller sets this attribute, which the kernel refuses there.
inline constexpr int kWriteCheckNeeded = 428;
inline constexpr const char* kWriteCheckAttribute = "system.lumeofs.write_check";

}  // namespace lumeofs
