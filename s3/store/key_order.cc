// SPDX-License-Identifier: Apache-2.0
#include "s3/store/key_order.h"

#include <algorithm>

#include "common/base/text.h"

namespace lumeofs::s3::store {
namespace {

constexpr std::string_view kFirstLateCharacter = "\xf4\x8f\xba\x80";  // U+10FE80
constexpr std::string_view kAfterStandIns = "\xf4\x8f\xbc\x80";       // U+10FF00

// The offset of the first late character in valid UTF-8, or npos.
size_t find_late(std::string_view key, size_t from = 0) {
    size_t at = key.find(kFirstLateCharacter[0], from);
    while (at != key.npos && key.substr(at) < kFirstLateCharacter)
        at = key.find(kFirstLateCharacter[0], at + 1);
    return at;
}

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

// Moves on to the name of least_, and notes where earlier names may have later keys.
void KeyOrder::skip_to_least() {
    std::string start;
    std::map<std::string, Range> ranges;
    for (size_t at = 0, length = 0; at < least_.size(); at += length) {
        length = utf8_length(std::string_view(least_).substr(at));
        if (length == 0) {
            start += '\x80';
            break;
        }
        const std::string bytes = unicode_to_bytes(least_.substr(at, length));
        if (bytes.size() > 1) {
            ranges[least_.substr(0, at).append(kFirstLateCharacter)] = {start + '\x80',
                                                                        start + '\xff'};
        } else if (bytes >= "\xf4") {
            ranges[least_.substr(0, at).append(kAfterStandIns)] = {start + '\xf4', start + '\xf5'};
        }
        start += bytes;
    }
    if (start <= *from_) return;
    for (const auto& [key, range] : ranges) {
        const Range unread{std::max(range.from, *from_), std::min(range.to, start)};
        skipped_.try_emplace(key, unread).first->second.to = unread.to;
    }
    from_ = start;
}

Status KeyOrder::search(Range range) {
    while (range.from < range.to) {
        LFS_ASSIGN(client::SortedPage page, read_(range.from, true));
        range.from = page.next.value_or(range.to);
        for (client::FoundEntry& entry : page.entries) {
            if (entry.sort_key() >= range.to) return {};
            std::string key = bytes_to_unicode(entry.sort_key());
            hold(std::move(key), std::move(entry));
        }
    }
    return {};
}

// A later name has an earlier key only if it differs first at a late character of `key`.
bool KeyOrder::may_follow_unread(const std::string& key) const {
    for (size_t at = find_late(key); at != key.npos; at = find_late(key, at + 1)) {
        const std::string prefix = key.substr(0, at);
        const bool is_past_valid =
            least_ >= prefix + std::string(kFirstLateCharacter) && key.substr(at) < kAfterStandIns;
        if (!is_past_valid && from_->starts_with(unicode_to_bytes(prefix))) return true;
    }
    return false;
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
        const std::string* known = first || !dropped_from_ ? first : &*dropped_from_;
        if (ordinary_.empty() && from_ && (!known || may_follow_unread(*known))) {
            skip_to_least();
            LFS_ASSIGN(client::SortedPage page, read_(*from_, false));
            add(std::move(page));
        } else if (!skipped_.empty() && (!known || skipped_.begin()->first <= *known)) {
            auto due = skipped_.extract(skipped_.begin());
            due.key().resize(due.key().size() - kFirstLateCharacter.size());
            if (least_ < due.key() + '\xff') LFS_TRY(search(std::move(due.mapped())));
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
