// SPDX-License-Identifier: Apache-2.0
#include "client/inode/page_versions.h"

namespace lumeofs::client {

uint64_t PageVersions::of(InodeId ino) {
    const Entry* entry = entries_.find(ino);
    return entry ? entry->version : 0;
}

void PageVersions::set(InodeId ino, uint64_t version) {
    entries_.put({ino, version});
    update_account();
}

void PageVersions::forget(InodeId ino) {
    if (entries_.take(ino)) update_account();
}

void PageVersions::update_account() {
    const size_t charged = entries_.size() - std::min(entries_.size(), unbudgeted_);
    account_.set(charged * DenseTable<Entry>::kBytesPerRow);
}

void PageVersions::evict(uint64_t bytes) {
    const uint64_t target = account_.bytes() - std::min(account_.bytes(), bytes);
    while (account_.bytes() > target) forget(entries_[random_.below(entries_.size())].ino);
}

}  // namespace lumeofs::client
