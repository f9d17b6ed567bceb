// SPDX-License-Identifier: Apache-2.0
// The entries of the NameCache for snapshots.
#include <algorithm>

#include "client/names/name_cache.h"

namespace lumeofs::client {

const ViewFile* NameCache::view_file(InodeId ino) const {
    return attr(ino) ? inodes_.at(ino).contents().file.get() : nullptr;
}

void NameCache::keep_view_file(InodeId ino, std::shared_ptr<const ViewFile> file, size_t bytes) {
    if (!has_attr(ino)) return;
    Entry& entry = inodes_.at(ino);
    entry.edit().file = std::move(file);
    entry.edit().file_bytes = bytes;
    charge(entry);
}

// A number that was dropped could come to mean another inode.
void NameCache::count_reference(InodeId ino, int64_t more) {
    if (ViewNumbers::is_view(ino) && on_view_reference_) on_view_reference_(ino, more);
}

void NameCache::forget_views() {
    std::vector<InodeId> views;
    for (auto at = inodes_.begin(); views.size() < view_entries_; ++at) {
        if (ViewNumbers::is_view(at->first)) views.push_back(at->first);
    }
    std::ranges::sort(views);  // independent of hash order
    for (const InodeId ino : views) forget(ino);
    grants_.surplus().merge(std::exchange(view_leases_, {}));
}

}  // namespace lumeofs::client
