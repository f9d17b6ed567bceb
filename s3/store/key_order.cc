// SPDX-License-Identifier: Apache-2.0
#include "s3/store/key_order.h"

#include <algorithm>

#include "common/base/text.h"

namespace lumeofs::s3::store {
namespace {

constexpr std::string_view kFirstLateCharacter = "\xf4\x8f\xba\x80";  // U+10FE80

// The offset of the first late character in valid UTF-8, or npos.
size_t find_late(std::string_view key) {
    size_t at = key.find(kFirstLateCharacter[0]);
    while (at != key.npos && key.substr(at) < kFirstLateCharacter)
        at = key.find(kFirstLateCharacter[0], at + 1);
    return at;
}

bool starts_sequence(char byte) { return static_cast<uint8_t>(byte) >= 0xc0; }

}  // namespace

void KeyOrder::add(client::SortedPage page) {
    from_ = std::move(page.next);
    for (client::FoundEntry& entry : page.entries) {
        has_seen_entries_ = true;
        std::string key = bytes_to_unicode(entry.sort_key());
        if (find_late(key) == key.npos) {
            ordinary_.push_back({std::move(key), std::move(entry)});
        } else {
            hold(std::move(key), std::move(entry));
        }
    }
}

void KeyOrder::hold(std::string key, client::FoundEntry entry) {
    if (key < least_ || (dropped_from_ && key >= *dropped_from_)) return;
    late_.emplace(std::move(key), std::move(entry));
    if (late_.size() > held_max_) dropped_from_ = late_.extract(std::prev(late_.end())).key();
}

// The name of a late key has a byte from 0x80 on in the place of its first late character.
void KeyOrder::skip_to_least() {
    const size_t late = find_late(bytes_to_unicode(least_));
    const std::string start = late == least_.npos ? least_ : least_.substr(0, late) + '\x80';
    if (start <= *from_) return;
    for (size_t at = 0; at < start.size(); ++at) {
        if (!starts_sequence(start[at])) continue;
        const std::string prefix = start.substr(0, at);
        const Range range{std::max(*from_, prefix + '\x80'), start};
        skipped_.try_emplace(prefix + std::string(kFirstLateCharacter), range).first->second.to =
            start;
    }
    from_ = start;
}

// Holds the entries whose first late character follows `prefix`.
Status KeyOrder::search(const std::string& prefix, Range range) {
    if (least_ >= prefix + '\xff') return {};
    while (range.from < range.to) {
        LFS_ASSIGN(client::SortedPage page, read_(range.from, true));
        range.from = page.next.value_or(range.to);
        for (client::FoundEntry& entry : page.entries) {
            if (entry.sort_key() >= range.to) return {};
            std::string key = bytes_to_unicode(entry.sort_key());
            if (find_late(key) == prefix.size()) hold(std::move(key), std::move(entry));
        }
    }
    return {};
}

const std::string* KeyOrder::first_key() const {
    const std::string* ordinary = ordinary_.empty() ? nullptr : &ordinary_.front().key;
    if (late_.empty() || (ordinary && *ordinary < late_.begin()->first)) return ordinary;
    return &late_.begin()->first;
}

KeyOrder::Entry KeyOrder::take_first() {
    Entry entry;
    if (!ordinary_.empty() && first_key() == &ordinary_.front().key) {
        entry = std::move(ordinary_.front());
        ordinary_.pop_front();
    } else {
        auto node = late_.extract(late_.begin());
        entry = {std::move(node.key()), std::move(node.mapped())};
    }
    least_ = entry.key + '\0';
    return entry;
}

Result<std::optional<KeyOrder::Entry>> KeyOrder::next(const std::string& least) {
    if (least > least_) least_ = least;
    for (;;) {
        while (!ordinary_.empty() && ordinary_.front().key < least_) ordinary_.pop_front();
        late_.erase(late_.begin(), late_.lower_bound(least_));
        const std::string* first = first_key();
        // Only an ordinary entry shows that no further page has a smaller key.
        if (ordinary_.empty() && from_) {
            skip_to_least();
            LFS_ASSIGN(client::SortedPage page, read_(*from_, false));
            add(std::move(page));
        } else if (!skipped_.empty() && (!first || skipped_.begin()->first <= *first)) {
            auto due = skipped_.extract(skipped_.begin());
            due.key().resize(due.key().size() - kFirstLateCharacter.size());
            LFS_TRY(search(due.key(), std::move(due.mapped())));
        } else if (dropped_from_ && (!first || *dropped_from_ <= *first)) {
            least_ = std::max(least_, *dropped_from_);
            dropped_from_.reset();
            ordinary_.clear();
            skipped_.clear();
            from_ = "";
        } else {
            return first ? std::optional(take_first()) : std::nullopt;
        }
    }
}

}  // namespace lumeofs::s3::store
