// SPDX-License-Identifier: Apache-2.0
#include "client/ops/directory_prefetch.h"

#include <sys/stat.h>

#include <algorithm>
#include <utility>

#include "common/base/planted_bug.h"

namespace lumeofs::client {
namespace {

constexpr size_t kListedFilesMax = 32'768;  // then all are forgotten
constexpr size_t kFilesAhead = 16;
constexpr uint64_t kPrefetchedBytesMax = uint64_t{256} << 10;

}  // namespace

Done<DirPage> DirectoryPrefetch::listing(InodeId dir, Done<DirPage> done) {
    if (ViewNumbers::is_view(dir) || planted_bug("client.no_directory_prefetch")) return done;
    return [this, dir, done = std::move(done)](Result<DirPage> page) {
        if (!page) return done(std::move(page));
        if (listed_.size() >= kListedFilesMax) {
            listed_.clear();
            positions_.clear();
        }
        for (const DirEntry& entry : page->entries) {
            if (entry.type != S_IFREG >> 12) continue;
            positions_[entry.ino] = listed_.size();
            listed_.push_back({entry.ino, {dir, entry.name}, Use::none});
        }
        done(std::move(page));
    };
}

void DirectoryPrefetch::opened(InodeId ino) {
    const auto found = positions_.extract(ino);
    if (!found) return;
    const size_t position = found.mapped();
    const bool in_order = std::exchange(expected_, position + 1) == position;
    const bool was_prefetched =
        std::exchange(listed_[position].use, Use::opened) == Use::prefetched;
    if (in_order || was_prefetched) credit_ = std::min(credit_ + 2, 2 * kFilesAhead);
    const InodeId dir = listed_[position].place.parent;
    if (!names_.counts({}) || !names_.attr(dir)) return;  // it is being changed
    const size_t end = std::min(listed_.size(), position + 1 + kFilesAhead);
    for (size_t i = position + 1; i < end && credit_ > 0 && listed_[i].place.parent == dir; ++i) {
        Listed& next = listed_[i];
        if (next.use != Use::none) continue;
        next.use = Use::prefetched;
        --credit_;
        if (names_.attr(next.ino)) {
            fetch(next.ino);
        } else {
            names_.lookup({}, dir, next.place.name, [this, file = next.ino](const MetaAnswer&) {
                fetch(file);
            });
        }
    }
}

void DirectoryPrefetch::fetch(InodeId ino) {
    const std::optional<Attr> attr = names_.attr(ino);
    if (!attr || attr->size > kPrefetchedBytesMax || inodes_.find(ino)) return;
    files_.open(
        {}, ino, OpenMode::kDirect | OpenMode::kInternal, [this, ino](const Result<Opened>& file) {
            if (!file) return;
            const InodePtr inode = inodes_.find(ino);
            if (inode && !inode->opens.cacheable) credit_ = 0;  // this leader shares no read leases
            if (inode && inode->lease.held() && !inode->lease.writes() && !inode->held->small())
                reader_.prefetch(inode, 0, std::min(inode->held->size, kPrefetchedBytesMax));
            files_.release(file->handle);
        });
}

}  // namespace lumeofs::client
