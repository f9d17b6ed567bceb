// SPDX-License-Identifier: Apache-2.0
// XattrAnswers: the leader's answers to getxattr and listxattr, for the attributes that do not
// travel with an inode's own (common/base/xattr_set.h).
//
// An answer is stored under the inode's version from before the request. It is used only while a
// lease shows that this version is still current, so no recall needs to reach this cache (N17).
// The ctime tells equal versions apart after a restore. single-thread: the loop.
#pragma once

#include <map>
#include <string>

#include "client/base/metadata_budget.h"
#include "client/base/types.h"

namespace lumeofs::client {

class XattrAnswers {
public:
    explicit XattrAnswers(MetadataBudget& budget)
        : account_(budget, [this](uint64_t bytes) { evict(bytes); }) {}

    const Result<Bytes>* find(const Attr& current, const std::string& question) const;
    void keep(const Attr& before, const std::string& question, Result<Bytes> answer);

private:
    struct Answer {
        uint64_t version = 0;
        Nanos ctime_ns = 0;
        Result<Bytes> value;
    };
    using Table = std::map<std::pair<uint64_t, std::string>, Answer>;

    static uint64_t bytes_of(const Table::value_type& entry);
    void erase(Table::iterator entry);
    void evict(uint64_t bytes);

    Table answers_;  // by scattered inode number
    uint64_t evictions_ = 0;
    MetadataBudget::Account account_;
};

}  // namespace lumeofs::client
