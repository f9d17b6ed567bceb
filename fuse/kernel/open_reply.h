// SPDX-License-Identifier: Apache-2.0
// Replies to OPEN and CREATE. They replace those of libfuse 3.14, which cannot set
// FOPEN_PARALLEL_DIRECT_WRITES.
//
// With that flag, overwrites share the kernel's inode lock. Only O_DIRECT opens get it, because
// their overlapping writes need not be atomic. The kernel still locks exclusively for appends (N14)
// and writes beyond the end, and from Linux 6.9 on while the file uses the page cache.
// Early releases of 6.1 lack the flag, and 6.6 to 6.8 ignore it beside FUSE_DIRECT_IO_ALLOW_MMAP.
// single-thread: whoever answers.
#pragma once

#include <linux/fuse.h>

#include "fuse/kernel/convert.h"

namespace lumeofs::fusefs {

fuse_entry_out to_entry_out(const fuse_entry_param& entry);
fuse_open_out to_open_out(const fuse_file_info& info);
// As fuse_reply_open and fuse_reply_create.
int reply_open(fuse_req_t request, const fuse_file_info& info);
int reply_create(fuse_req_t request, const fuse_entry_param& entry, const fuse_file_info& info);

}  // namespace lumeofs::fusefs
