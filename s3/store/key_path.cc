// SPDX-License-Identifier: Apache-2.0
#include "s3/store/key_path.h"

#include <fmt/format.h>
#include <sys/stat.h>

#include <algorithm>
#include <numeric>

#include "common/base/acl.h"
#include "common/base/text.h"
#include "common/wire/label.h"
#include "s3/store/content_types.h"
#include "s3/store/implicit_directory.h"
#include "s3/store/modes.h"
#include "s3/store/names.h"

namespace lumeofs::s3::store {

Status missing_bucket() { return failure(Fault::no_such_bucket, "The bucket does not exist."); }
Status data_in_directory() {
    return failure(Fault::invalid_key, "A key that ends with / is a directory and has no data.");
}
static Status missing_key() { return failure(Fault::no_such_key, "The key does not exist."); }

Status explain_lost_root(const Status& status) {
    if (!is_gone(status.code())) return status;
    return {Errc::acces,
            "The directory or snapshot of this access key was deleted; create a new key"};
}

Result<std::vector<FoundEntry>> find_from_root(const Connection& fs,
                                               const std::string& path,
                                               bool wants_data) {
    const std::string& only = fs->only_bucket;
    if (!only.empty() && path.substr(0, path.find('/')) != only)
        return Status(Errc::acces, "This access key opens only the bucket " + only);
    const size_t start = only.empty() ? 0 : std::min(only.size() + 1, path.size());
    auto found =
        entries(fs).find(entries(fs).root(), path.substr(start), wants_data, !only.empty());
    LFS_TRY(explain_lost_root(found.status()));
    if (!only.empty() && !found->empty()) found->front().name = only;
    return found;
}

Result<FoundEntry> bucket_directory(const Connection& fs, const std::string& bucket) {
    if (!is_bucket_name(bucket)) return missing_bucket();
    LFS_ASSIGN(std::vector<FoundEntry> found, find_from_root(fs, bucket));
    if (found.empty() || !S_ISDIR(found.front().attr.mode)) return missing_bucket();
    return std::move(found.front());
}

Status for_each_bucket(const Connection& fs,
                       const std::function<Status(const FoundEntry&)>& visit) {
    if (!fs->only_bucket.empty()) {
        LFS_ASSIGN(const FoundEntry only, bucket_directory(fs, fs->only_bucket));
        return visit(only);
    }
    return explain_lost_root(for_each_entry(fs, {entries(fs).root()}, [&](const FoundEntry& one) {
        return S_ISDIR(one.attr.mode) && is_bucket_name(one.name) ? visit(one) : Status();
    }));
}

bool is_labelled_object(const FoundEntry& entry) {
    return Label::decode_start(entry.label).kind == Label::Kind::object;
}

ObjectInfo describe_entry(std::string key, const FoundEntry& entry, Label label) {
    const client::Attr& attr = entry.attr;
    const bool is_directory = S_ISDIR(attr.mode);
    ObjectInfo info{std::move(key),
                    is_directory ? 0 : attr.size,
                    is_directory ? attr.btime_ns : attr.mtime.ns(),
                    attr.uid};
    const bool is_ours = label.kind == Label::Kind::object;
    if (is_ours) info.headers = std::move(label.headers);
    if (is_ours && entry.is_label_current) {
        info.etag = std::move(label.name);
        if (std::accumulate(label.numbers.begin(), label.numbers.end(), uint64_t{0}) == info.size)
            info.part_sizes = std::move(label.numbers);
        return info;
    }
    // It has the form of a multipart ETag, so that no client takes it for an MD5.
    info.etag = fmt::format("{:016x}{:016x}-1", attr.ino.value, entry.stamp);
    // Clients store their own checksums and times as metadata, but a copy must not lose it.
    std::erase_if(info.headers, [&entry](const auto& header) {
        return entry.has_labelled_mtime
                   ? header.first.starts_with("x-amz-checksum-")
                   : header.first != "content-type" && header.first != kTagsHeader;
    });
    return info;
}

Result<KeyPath> KeyPath::parse(Connection fs,
                               const std::string& bucket,
                               const std::string& key,
                               Visibility visibility) {
    if (!is_bucket_name(bucket)) return missing_bucket();
    const std::string bytes = unicode_to_bytes(key);
    if (bytes != key && bytes_to_unicode(bytes) != key)
        return failure(Fault::invalid_key, "U+10FE80 to U+10FEFF stand only for invalid UTF-8.");
    LFS_ASSIGN(std::vector<std::string> names, split_key(bytes));
    names.insert(names.begin(), bucket);
    KeyPath path(std::move(fs), key, std::move(names));
    path.visibility_ = visibility;
    return path;
}

std::string KeyPath::path(size_t depth) const {
    std::string joined = names_.front();
    for (size_t i = 1; i < depth; ++i) joined += '/' + names_[i];
    return joined;
}

Status KeyPath::locate(bool wants_data) {
    LFS_ASSIGN(found_, find_from_root(fs_, path(names_.size()), wants_data));
    return !found_.empty() && S_ISDIR(bucket().attr.mode) ? Status() : missing_bucket();
}

const FoundEntry* KeyPath::entry() const {
    return found_.size() == names_.size() ? &found_.back() : nullptr;
}

const FoundEntry& KeyPath::deepest_parent() const {
    return found_[std::min(found_.size(), names_.size() - 1) - 1];
}

Result<ObjectInfo> KeyPath::object() const {
    const FoundEntry* found = entry();
    if (!found || !(is_directory_key() ? S_ISDIR(found->attr.mode) : S_ISREG(found->attr.mode)))
        return missing_key();
    Label label = Label::decode(found->label);
    if (label.kind == Label::Kind::object) return describe_entry(key_, *found, std::move(label));
    if (is_directory_key()) {
        const auto page = entries(fs_).read_sorted({.directory = found->attr.ino, .limit = 1});
        if (!is_gone(page.code())) LFS_TRY(page);
        if (!page || !page->entries.empty()) return missing_key();
    }
    ObjectInfo info = describe_entry(key_, *found, {});
    const std::string_view type =
        is_directory_key() ? "application/x-directory" : content_type_of(names_.back());
    if (!type.empty()) info.headers.emplace_back("content-type", type);
    return info;
}

Status KeyPath::check(const Condition& condition) const {
    if (!condition.if_match && !condition.if_none_match) return {};
    const Result<ObjectInfo> now = object();
    if (!now) return condition.if_match || !fault_of(now.status()) ? now.status() : Status();
    const auto matches = [&now](const std::string& tag) { return tag == "*" || tag == now->etag; };
    if (condition.if_match && !matches(*condition.if_match)) return unmet_condition("If-Match");
    if (condition.if_none_match && matches(*condition.if_none_match))
        return unmet_condition("If-None-Match");
    return {};
}

Status KeyPath::check_put(const Condition& condition) const {
    const uint32_t mode = found_.back().attr.mode;
    if (entry() && !is_directory_key() ? S_ISREG(mode) : S_ISDIR(mode)) return check(condition);
    const char* what = S_ISDIR(mode)   ? "directory"
                       : S_ISREG(mode) ? "file"
                                       : "link or special file";
    return failure(Fault::key_conflict,
                   fmt::format("The key cannot be a path: {} is a {}.", path(found_.size()), what));
}

Status KeyPath::check_public(const client::Attr& parent) const {
    LFS_ASSIGN(const std::optional<Bytes> acl, default_acl_of(fs_, parent));
    bool is_open = (inherit_acls(acl, S_IFDIR | 0777, kGatewayUmask).mode & 05) == 05;
    for (const FoundEntry& one : found_)
        is_open = is_open && (!S_ISDIR(one.attr.mode) || (one.attr.mode & S_IXOTH) != 0);
    if (is_open) return {};
    return {Errc::acces,
            "The object cannot be public: its bucket or directory is closed to others."};
}

Result<uint32_t> KeyPath::file_mode() const {
    const client::Attr& parent = deepest_parent().attr;
    uint32_t mode = 0666;
    if (visibility_ == Visibility::everybody) {
        LFS_TRY(check_public(parent));
        return mode;
    }
    if (entry() && S_ISREG(entry()->attr.mode)) {
        LFS_ASSIGN(mode, mode_like(fs_, entry()->attr, parent));
    }
    LFS_ASSIGN(const uint32_t widest, widest_mode_of_copy(source_));
    return mode & mode_of_visibility() & widest & widest_mode_;
}

// Below a default ACL, the group's bits are the mask of the users and groups that it names.
uint32_t KeyPath::mode_of_visibility() const {
    if (visibility_ != Visibility::owner_only) return 0777;
    return (deepest_parent().attr.flags & InodeFlags::kDefaultAcl) != 0 ? 0770 : 0700;
}

Lineage KeyPath::lineage() const {
    Lineage all;
    all.reserve(found_.size());
    for (const FoundEntry& one : found_) all.push_back(one.attr);
    return all;
}

// The directories that are above both the source and the copy protect them equally.
Result<uint32_t> KeyPath::mode_like_directories_of(const Lineage& source) const {
    const size_t depth = std::min(found_.size(), names_.size() - 1);
    size_t shared = 0;
    while (shared < std::min(depth, source.size()) && source[shared].ino == found_[shared].attr.ino)
        ++shared;
    for (size_t at = shared; at < depth; ++at) {
        const client::Attr& own = found_[at].attr;
        if (own.uid == entries(fs_).uid() && (own.mode & 011) == 0) return 0777U;  // closed to all
    }
    uint32_t mode = 0777;
    for (size_t at = shared; at + 1 < source.size(); ++at) {
        LFS_ASSIGN(const uint32_t like, mode_like(fs_, source[at], deepest_parent().attr));
        mode &= 0700 | (like & 011) * 7;
    }
    return mode;
}

Result<uint32_t> KeyPath::widest_mode_of_copy(const Lineage& source) const {
    if (source.empty() || !S_ISREG(source.back().mode) || visibility_ == Visibility::everybody)
        return 0777U;
    const client::Attr& parent = deepest_parent().attr;
    LFS_ASSIGN(const std::optional<Bytes> acl, default_acl_of(fs_, parent));
    LFS_ASSIGN(const uint32_t like_file, mode_like(fs_, source.back(), parent));
    LFS_ASSIGN(const uint32_t like_directories, mode_like_directories_of(source));
    const uint32_t usual = inherit_acls(acl, S_IFREG | 0666, kGatewayUmask).mode;
    const uint32_t excluded = usual & mode_of_visibility() & ~(like_file & like_directories);
    return 0700U | ((excluded & S_IRGRP) == 0 ? 070U : 0U) | ((excluded & S_IROTH) == 0 ? 07U : 0U);
}

Result<uint32_t> KeyPath::upload_mode() const {
    LFS_ASSIGN(const uint32_t mode, file_mode());
    const uint32_t readers = mode & 044;
    if (readers != 044 && group_in(fs_, deepest_parent().attr) != group_in(fs_, bucket().attr))
        return 0700U;
    for (const FoundEntry* below = &bucket() + 1; below <= &deepest_parent(); ++below) {
        LFS_ASSIGN(const bool is_open, is_as_open_as_new(fs_, below->attr, bucket().attr));
        if (!is_open) return 0700U;
    }
    return 0700 | readers | readers >> 2;
}

Result<std::unique_ptr<OpenFile>> KeyPath::stage(const Condition& condition) {
    LFS_TRY(locate());
    LFS_TRY(check_put(condition));
    LFS_ASSIGN(const uint32_t mode, file_mode());
    return OpenFile::adopt(fs_, entries(fs_).create_unnamed(deepest_parent().attr.ino, mode));
}

Result<InodeId> KeyPath::make_parents() {
    InodeId parent = deepest_parent().attr.ino;
    for (size_t i = found_.size(); i + 1 < names_.size(); ++i) {
        Result<client::Attr> next = entries(fs_).change(
            {.at = {parent, names_[i]}, .mode = S_IFDIR | 0777, .label = implicit_label(fs_)});
        has_made_parent_ = has_made_parent_ || next.is_ok();
        if (next.code() == Errc::exist) {
            LFS_ASSIGN(const std::vector<FoundEntry> other, entries(fs_).find(parent, names_[i]));
            if (other.empty() || !S_ISDIR(other.front().attr.mode)) return Errc::again;
            next = other.front().attr;
        }
        LFS_TRY(next);
        parent = next->ino;
    }
    return parent;
}

Result<client::Attr> KeyPath::try_publish(EntryChange change, const Condition& condition) {
    LFS_TRY(locate());
    LFS_TRY(check_put(condition));
    LFS_ASSIGN(const InodeId parent, make_parents());
    change.at = {parent, names_.back()};
    LFS_ASSIGN(const uint32_t mode, file_mode());
    change.mode = is_directory_key() ? S_IFDIR | 0777 : S_IFREG | mode;
    if (condition.if_match || condition.if_none_match) {
        change.expected = entry() ? InodeVersion::of(entry()->attr) : InodeVersion();
    } else if (is_directory_key()) {
        change.expected = InodeVersion{entry() ? entry()->attr.ino : InodeId{}};
    }
    Result<client::Attr> stored = entries(fs_).change(change);
    if (stored.code() == Errc::isdir) return Errc::again;  // the next attempt names the conflict
    return stored;
}

Result<ObjectInfo> KeyPath::publish(EntryChange change, Label label, const Condition& condition) {
    change.label = label.encode();
    if (change.label.size() > wire::kLabelBytesMax) {  // thousands of different part sizes
        label.numbers.clear();
        change.label = label.encode();
    }
    const auto attempt = [&] { return try_publish(change, condition); };
    const Result<client::Attr> stored = change.guard ? attempt() : with_retries(attempt);
    if (!stored && has_made_parent_) ignore(remove_empty_parents(), "the first error is reported");
    LFS_TRY(stored);
    FoundEntry now;
    now.attr = *stored;
    now.is_label_current = true;
    return describe_entry(key_, now, std::move(label));
}

Status KeyPath::try_remove(const Condition& condition) {
    LFS_TRY(locate());
    const FoundEntry* old = entry();
    if (!old || !(is_directory_key() ? S_ISDIR(old->attr.mode) : S_ISREG(old->attr.mode)))
        return {};
    const Status met = check(condition);
    if (fault_of(met) != Fault::no_such_key) LFS_TRY(met);
    EntryChange change{
        is_directory_key() ? EntryChange::Action::rmdir : EntryChange::Action::unlink,
        {deepest_parent().attr.ino, names_.back()}};
    if (condition.if_match || condition.if_none_match)
        change.expected = InodeVersion::of(old->attr);
    Status removed = entries(fs_).change(change).status();
    if (removed.code() == Errc::isdir || removed.code() == Errc::notdir) return Status(Errc::again);
    has_removed_unlabelled_directory_ = removed.is_ok() && is_directory_key() && old->label.empty();
    if (removed.code() != Errc::notempty) return removed;
    if (!is_labelled_object(*old)) return {};
    change.action = EntryChange::Action::create;
    if (!change.expected) change.expected = InodeVersion{old->attr.ino};
    change.mode = S_IFDIR;
    change.label = implicit_label(fs_);
    LFS_TRY(entries(fs_).change(change));
    return Status(Errc::again);  // its last entry may have gone while it was still an object
}

Status KeyPath::remove(const Condition& condition) {
    return with_retries([&] { return try_remove(condition); });
}

Status KeyPath::remove_empty_parents(Parents which) const {
    for (size_t depth = names_.size() - 1; depth > 1; --depth) {
        LFS_ASSIGN(const auto found, find_from_root(fs_, path(depth)));
        if (found.size() < depth) {
            depth = found.size() + 1;
            continue;
        }
        const client::Attr& directory = found.back().attr;
        const std::string& label = found.back().label;
        if (label.empty() ? which != Parents::also_unlabelled || !S_ISDIR(directory.mode)
                          : Label::decode_start(label).kind != Label::Kind::implicit)
            return {};
        LFS_ASSIGN(const client::SortedPage page,
                   entries(fs_).read_sorted({.directory = directory.ino, .limit = 1}));
        if (!page.entries.empty()) return {};
        LFS_ASSIGN(const bool may_go, is_as_created(fs_, found.back(), found[depth - 2].attr));
        if (!may_go) return {};
        // A parallel DELETE may have changed the version, and then it gets here too.
        LFS_TRY(entries(fs_).change({EntryChange::Action::rmdir,
                                     {found[depth - 2].attr.ino, found.back().name},
                                     InodeVersion::of(directory)}));
    }
    return {};
}

}  // namespace lumeofs::s3::store
