// SPDX-License-Identifier: Apache-2.0
#include "client/inode/page_versions.h"

namespace lumeofs::client {

void PageVersions::set(InodeId ino, PageVersion version) {
    entries_.put({ino, version});
    update_account();
}

std::optional<PageVersion> PageVersions::take(InodeId ino) {
    const std::optional<Entry> entry = entries_.take(ino);
    if (!entry) return std::nullopt;
    update_account();
    return entry->version;
}

void PageVersions::clear() {
    entries_ = {};
    update_account();
}

void PageVersions::update_account() {
    const size_t charged = entries_.size() - std::min(entries_.size(), unbudgeted_);
    account_.set(charged * DenseTable<Entry>::kBytesPerRow);
}

void PageVersions::evict(uint64_t bytes) {
    const uint64_t target = account_.bytes() - std::min(account_.bytes(), bytes);
    while (account_.bytes() > target) take(entries_[random_.below(entries_.size())].ino);
}

}  // namespace lumeofs::client
