// SPDX-License-Identifier: Apache-2.0
// KeyOrder: the entries of one directory in the order of their keys, on which clients rely when
// they compare two listings.
//
// The leader sorts by the bytes of names. That is the same order, except for a *late* name: one
// whose key has a character from U+10FE80 on, such as the stand-in of an invalid byte
// (common/base/text.h). It belongs behind all others that share the part before that character.
// So late entries are held back until no unread name can come before them. A start behind a
// non-ASCII character may skip some of them, and the skipped range is searched once the listing
// reaches their place.
// Does no I/O of its own; thread-compatible.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <string>

#include "client/remote/entries.h"

namespace lumeofs::s3::store {

class KeyOrder {
public:
    // Returns the page that starts at the sort key `from`. A search keeps few of its entries.
    using Read = std::function<Result<client::SortedPage>(const std::string& from, bool is_search)>;
    struct Entry {
        std::string key;  // of the name, with a slash for a directory
        client::FoundEntry found;
    };

    // More than `held_max` late entries take a further pass over the directory.
    explicit KeyOrder(Read read, size_t held_max = 1'024)
        : read_(std::move(read)), held_max_(held_max) {}

    void add(client::SortedPage page);  // the first one, if the caller has it already
    // The first entry from the key `least` on that it has not returned yet; none at the end.
    Result<std::optional<Entry>> next(const std::string& least);
    bool has_seen_entries() const { return has_seen_entries_; }

private:
    struct Range {
        std::string from, to;
    };
    void skip_to_least();
    void hold(std::string key, client::FoundEntry entry);
    Status search(Range range);
    bool may_follow_unread(const std::string& key) const;
    const std::string* first_key() const;
    Entry take_first();

    const Read read_;
    const size_t held_max_;
    std::string least_;
    std::optional<std::string> from_ = "";  // of the next page
    std::deque<Entry> ordinary_;
    std::map<std::string, client::FoundEntry> late_;
    std::optional<std::string> dropped_from_;  // late_ had no room for the keys from this one on
    std::map<std::string, Range> skipped_;     // by the least late key that each may contain
    bool has_seen_entries_ = false;
};

}  // namespace lumeofs::s3::store
