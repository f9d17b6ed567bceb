// SPDX-License-Identifier: Apache-2.0
// What is said to the kernel past libfuse 3.14: flags of INIT and requests that it does not know,
// and what becomes of a reply that the kernel does not take. single-thread: whoever answers.
#pragma once

#include <linux/fuse.h>
#include <sys/types.h>
#include <sys/uio.h>

#include <cstddef>
#include <cstdint>
#include <optional>
#include "client/base/types.h"

namespace lumeofs::fusefs {

// Flags that are added to those of libfuse, from what the kernel has offered in `request`.
class InitFlags {
public:
    // `size` bytes of an INIT request.
    void offered(const fuse_in_header& request, size_t size);
    void add_to(fuse_init_out* reply, size_t size, bool idmap = false, bool syncfs = false);
    // The reply that the kernel has got, possibly from another release.
    void agreed(View reply);
    // Shared mappings of files that are opened with direct_io (Linux 6.6).
    bool maps_direct() const { return maps_direct_; }
    // It says that it can end the time of a name without dropping it (Linux 6.4).
    bool expires_names() const { return expires_names_; }
    // It can deliver unanswered requests again (Linux 6.9).
    bool resends() const { return resends_; }
    // It allows id-mapped mounts (Linux 6.12), and then names the caller only for new inodes.
    bool maps_ids() const { return maps_ids_; }
    // It sends FUSE_SYNCFS (Linux 7.4), if the device was opened with the host's CAP_SYS_ADMIN.
    bool sends_syncfs() const { return sends_syncfs_; }
    bool skips_flush() const { return skips_flush_; }            // FOPEN_NOFLUSH, Linux 5.16
    bool tells_fsetid() const { return tells_fsetid_; }          // Linux 5.11
    bool extends_setxattr() const { return extends_setxattr_; }  // Linux 5.13
    uint16_t max_pages() const { return max_pages_; }            // of one request

private:
    bool maps_direct_ = false;
    bool expires_names_ = false;
    bool resends_ = false;
    bool maps_ids_ = false;
    bool sends_syncfs_ = false;
    bool skips_flush_ = false;
    bool tells_fsetid_ = false;
    bool extends_setxattr_ = false;
    uint16_t max_pages_ = 0;
};

// The parts of a request that libfuse does not pass on. Three that it does not know are turned
// into older ones whose arguments begin alike: TMPFILE (Linux 6.1) into CREATE, STATX (6.6) into
// GETATTR, and SYNCFS into STATFS.
struct RawFacts {
    enum class Effect : uint8_t { none, changes, flushes, syncs, locks };
    Effect effect = Effect::none;
    uint64_t node = 0, other_node = 0;  // the second directory of a rename, and the like
    bool is_repeatable = false;         // a read or a wait for a lock
    bool is_page = false;               // the write-back of a mapping
    bool runs_once = false;             // any other change
    client::RequestId id = 0;           // of such a change, if the journal has its outcome
    bool is_resent = false;             // a crashed client had received it
    uint64_t written_handle = 0;        // of a program's write or copy_file_range
    bool waits_for_lock = false;
    bool opens = false;
    bool depends_on_user = false;
    bool has_author = false;  // it can lead to a loss, or be fenced after one (client::Author)
    std::optional<bool> has_fsetid;
    std::optional<bool> keeps_setgid;  // SETXATTR of an ACL
    bool clear_suid = false;           // SETATTR; a write clears them by its uid
    bool statx = false, syncfs = false;
    bool leaves_changes = false;     // it can leave changes in memory, or lets a mapping do so
    int32_t lock_pid = 0;            // the process, not its thread
    Errc if_abandoned = Errc::intr;  // the reply if this client ends the wait, and no signal does
};
// An extended SETXATTR is shortened to the form that libfuse knows: `request.len` is the new size.
RawFacts read_raw(fuse_in_header& request, size_t size, const InitFlags& flags);
Bytes statx_reply(const client::Attr& attr);

template <typename T>
View bytes_of(const T& reply) {
    return {reinterpret_cast<const uint8_t*>(&reply), sizeof reply};
}

// Makes the kernel's size of a file at least `size`. It may wait for the lock of the last page.
void raise_size(int fd, uint64_t node, uint64_t size);

// Drops the cached pages of a file. It waits for those that are locked or dirty.
void invalidate_pages(int fd, uint64_t node);

// Whether the kernel has this node now. The question changes nothing.
bool has_node(int fd, uint64_t node);

// The kernel is to ask before it uses the name again. It waits for the lock of the directory.
// False: the kernel has refused the order.
bool expire_name(int fd, uint64_t directory, const std::string& name);

// The kernel is to deliver all unanswered requests again, marked as such. False: it has refused.
bool resend_requests(int fd);
bool awaits_reply(const fuse_in_header& request);
// Whether a request that was read still waits for its reply. If its caller has got a signal, the
// kernel delivers the INTERRUPT again.
bool probe_request(int fd, uint64_t unique);
bool fail_request(int fd, uint64_t unique);  // with EIO; false: it had ended

// As writev(2). The program whose reply is refused would wait for ever, and could not be killed:
// its request ends with EIO instead. One that is gone (ENOENT, ENODEV) waits for nothing.
ssize_t send_reply(int fd, const iovec* parts, int count);

}  // namespace lumeofs::fusefs
