// SPDX-License-Identifier: Apache-2.0
// The keys of the disk cache. Invariant: below any size that its file has had, a key stands for the
// same bytes for ever. So the cache needs no recall, and outlasts its mount.
//
// The rule is that of the kernel's pages (inode/retained_pages.h): under a read lease, equal
// `rewrites` mean equal bytes. The other parts of a key cover what outlasts a session:
//
//   cluster, volume  Several of them may use one directory in turn.
//   generation       A restore turns versions back while the chunks stay newer. It ends all
//                    sessions, and the number of a session contains its generation.
//   chunk, valid_to  A mirror, and the search for chunks after a restore, replace chunks without
//                    counting a change. A mirror also creates an inode again, from version 0.
//
// A file with kOverwriting has no key, since its version does not count the uncommitted writes.
// A file of a snapshot shares the keys of the live one. If the snapshot is removed and a read gets
// newer bytes [89], no file has that version any more. Pure.
#pragma once

#include <optional>

#include "client/cache/slab.h"
#include "client/inode/inode.h"
#include "client/rpc/meta_client.h"

namespace lumeofs::client {

// Of the chunk at this offset of the file, as the layout has it now. Unset: it must not be cached.
std::optional<CacheKey> cache_key(const MetaClient& meta, const Inode& inode, uint64_t offset);

}  // namespace lumeofs::client
