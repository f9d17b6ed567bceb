// SPDX-License-Identifier: Apache-2.0
// What is said to the kernel past libfuse 3.14: flags of INIT and requests that it does not know,
// and what becomes of a reply that the kernel does not take. single-thread: whoever answers.
#pragma once

#include <linux/fuse.h>
#include <sys/types.h>
#include <sys/uio.h>

#include <cstddef>
#include <cstdint>
#include "client/base/types.h"

namespace lumeofs::fusefs {

// Flags that are added to those of libfuse, from what the kernel has offered in `request`.
class InitFlags {
public:
    // `size` bytes of an INIT request.
    void offered(const fuse_in_header& request, size_t size);
    void add_to(fuse_init_out* reply, size_t size) const;
    // Shared mappings of files that are opened with direct_io (Linux 6.6).
    bool maps_direct() const { return maps_direct_; }
    // It says that it can end the time of a name without dropping it (Linux 6.4).
    bool expires_names() const { return expires_names_; }

private:
    bool maps_direct_ = false;
    bool expires_names_ = false;
};

// The parts of a request that libfuse does not pass on. Two that it does not know are turned into
// their older kin, whose arguments begin alike: TMPFILE (Linux 6.1) into CREATE, and STATX (6.6)
// into GETATTR.
struct RawFacts {
    bool clear_suid = false;  // SETATTR; a write clears them by its uid
    bool statx = false;
    int32_t lock_pid = 0;  // the process, not its thread
};
RawFacts read_raw(fuse_in_header& request, size_t size);
Bytes statx_reply(const client::Attr& attr);

// Makes the kernel's size of a file at least `size`. It may wait for the lock of the last page.
void raise_size(int fd, uint64_t node, uint64_t size);

// The kernel is to ask before it uses the name again. It waits for the lock of the directory.
// False: the kernel has refused the order.
bool expire_name(int fd, uint64_t directory, const std::string& name);

// As writev(2). The program whose reply is refused would wait for ever, and could not be killed:
// its request ends with EIO instead. One that is gone (ENOENT, ENODEV) waits for nothing.
ssize_t send_reply(int fd, const iovec* parts, int count);

}  // namespace lumeofs::fusefs
