// SPDX-License-Identifier: Apache-2.0
// Lists keys in byte order by a depth-first walk. The leader returns each directory in that order
// from any start, so a page costs the same in a directory of any size. Small directories come
// with the page of their parent.
//
// Keys are the Unicode form of file names (common/base/text.h). KeyOrder covers those that the
// leader sorts differently.
#include <sys/stat.h>

#include <algorithm>

#include "common/base/text.h"
#include "s3/store/key_order.h"
#include "s3/store/key_path.h"
#include "s3/store/names.h"
#include "s3/store/store.h"

namespace lumeofs::s3::store {
namespace {

constexpr uint32_t kEtagLabelBytes = 64;
// A walk holds one page for each level, so pages below this depth are small.
constexpr ptrdiff_t kDepthOfFullPages = 16;
constexpr uint32_t kSmallPageEntries = 16;
constexpr uint32_t kFullPageEntries = 1'024;

class KeyWalk {
public:
    KeyWalk(const Connection& fs, const ListRequest& request)
        : fs_(fs),
          request_{bytes_to_unicode(unicode_to_bytes(request.prefix)),
                   request.delimiter,
                   request.after,
                   request.limit},
          least_(request_.after + '\0') {}

    // `base` is the directory's key with its slash, or "" for the bucket.
    Status visit_directory(const std::string& base, const FoundEntry& directory) {
        const bool is_in_range =
            !base.empty() && base.starts_with(request_.prefix) && base >= least_;
        if (is_in_range && is_labelled_object(directory)) add_object(base, directory);
        client::SortedRange range{.directory = directory.attr.ino, .label_bytes = kEtagLabelBytes};
        range.prefix =
            unicode_to_bytes(request_.prefix.substr(std::min(base.size(), request_.prefix.size())));
        const bool is_deep = std::ranges::count(base, '/') > kDepthOfFullPages;
        uint32_t limit = std::clamp(request_.limit - count_, 1U, kFullPageEntries - 1) + 1;
        const auto read = [&](const std::string& from, bool is_search) {
            range.from = from;
            range.descends = request_.delimiter.empty() && !is_search;
            range.limit = is_search ? kFullPageEntries : is_deep ? kSmallPageEntries : limit;
            limit = std::min(2 * limit, kFullPageEntries);
            return entries(fs_).read_sorted(range);
        };
        KeyOrder order(read, is_deep ? kSmallPageEntries : kFullPageEntries);
        if (directory.first_page) order.add(std::move(*directory.first_page));
        while (!list_.is_truncated && is_wanted(base)) {
            const Result<std::optional<KeyOrder::Entry>> next = order.next(start_in(base));
            if (is_gone(next.code())) break;
            // A list with silent gaps would make a synchronisation delete the copies.
            if (next.code() == Errc::acces)
                return Status(Errc::acces, "The directory /" + base + " may not be listed.");
            LFS_TRY(next);
            if (!*next) {
                if (is_in_range && !is_labelled_object(directory) && !order.has_seen_entries())
                    add_object(base, directory);
                break;
            }
            LFS_TRY(visit(base + (*next)->key, (*next)->found));
        }
        return {};
    }

    ObjectList take() { return std::move(list_); }

private:
    bool is_wanted(const std::string& key) const {
        return key >= least_ || ((key.empty() || key.ends_with('/')) && least_.starts_with(key));
    }

    std::string start_in(const std::string& base) const {
        if (!least_.starts_with(base)) return "";
        const size_t slash = least_.find('/', base.size());
        return least_.substr(base.size(),
                             slash == std::string::npos ? slash : slash + 1 - base.size());
    }

    Status visit(const std::string& key, const FoundEntry& entry) {
        const bool is_directory = S_ISDIR(entry.attr.mode);
        if (list_.is_truncated || (!is_directory && !S_ISREG(entry.attr.mode))) return {};
        // The prefix of a name's bytes may end inside a character.
        if (!key.starts_with(request_.prefix) || !is_wanted(key) || is_reserved_name(entry.name))
            return {};
        if (key.size() > kKeyBytesMax && unicode_to_bytes(key).size() > kKeyBytesMax) return {};
        if (const std::string prefix = common_prefix(key, request_); !prefix.empty()) {
            if (prefix >= least_ && takes(prefix)) list_.prefixes.push_back(list_.next);
            least_ = prefix + '\xff';  // no key has that byte
            return {};
        }
        if (is_directory) return visit_directory(key, entry);
        add_object(key, entry);
        return {};
    }

    void add_object(const std::string& key, const FoundEntry& entry) {
        if (takes(key))
            list_.objects.push_back(
                describe_entry(list_.next, entry, Label::decode_start(entry.label)));
    }

    bool takes(std::string key) {
        list_.is_truncated = count_ == request_.limit;
        if (list_.is_truncated) return false;
        ++count_;
        list_.next = std::move(key);
        return true;
    }

    const Connection& fs_;
    const ListRequest request_;
    std::string least_;  // smaller keys are skipped
    uint32_t count_ = 0;
    ObjectList list_;
};

}  // namespace

Result<ObjectList> Store::list(const std::string& bucket, const ListRequest& request) const {
    const std::string base = request.prefix.substr(0, request.prefix.rfind('/') + 1);
    KeyWalk walk(connection_, request);
    if (Result<KeyPath> path = KeyPath::parse(connection_, bucket, base)) {
        LFS_TRY(path->locate());
        const FoundEntry* top = path->entry();
        if (top && S_ISDIR(top->attr.mode) && request.limit > 0)
            LFS_TRY(walk.visit_directory(bytes_to_unicode(unicode_to_bytes(base)), *top));
    } else {  // no key starts with a prefix that cannot be a path
        LFS_ASSIGN(const FoundEntry top, bucket_directory(connection_, bucket));
        if (base.empty() && request.limit > 0) LFS_TRY(walk.visit_directory(base, top));
    }
    return walk.take();
}

}  // namespace lumeofs::s3::store
