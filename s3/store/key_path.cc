// SPDX-License-Identifier: Apache-2.0
#include "s3/store/key_path.h"

#include <fmt/format.h>
#include <sys/stat.h>

#include <numeric>

#include "common/base/acl.h"
#include "common/wire/label.h"
#include "s3/store/implicit_directory.h"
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
    auto found = entries(fs).find(entries(fs).root(), path, wants_data);
    LFS_TRY(explain_lost_root(found.status()));
    return found;
}

Result<FoundEntry> bucket_directory(const Connection& fs, const std::string& bucket) {
    if (!is_bucket_name(bucket)) return missing_bucket();
    LFS_ASSIGN(std::vector<FoundEntry> found, find_from_root(fs, bucket));
    if (found.empty() || !S_ISDIR(found.front().attr.mode)) return missing_bucket();
    return std::move(found.front());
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
        return entry.has_labelled_mtime ? header.first.starts_with("x-amz-checksum-")
                                        : header.first != "content-type";
    });
    return info;
}

Result<KeyPath> KeyPath::parse(Connection fs, const std::string& bucket, const std::string& key) {
    if (!is_bucket_name(bucket)) return missing_bucket();
    LFS_ASSIGN(std::vector<std::string> names, split_key(key));
    names.insert(names.begin(), bucket);
    return KeyPath(std::move(fs), key, std::move(names));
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
    if (!found) return missing_key();
    Label label = Label::decode(found->label);
    const bool is_object = is_directory_key()
                               ? S_ISDIR(found->attr.mode) && label.kind == Label::Kind::object
                               : S_ISREG(found->attr.mode);
    if (!is_object) return missing_key();
    return describe_entry(key_, *found, std::move(label));
}

Status KeyPath::check(const Condition& condition) const {
    if (!condition.if_match && !condition.if_none_match) return {};
    const Result<ObjectInfo> now = object();
    if (!now) return condition.if_match ? now.status() : Status();
    const auto matches = [&now](const std::string& tag) { return tag == "*" || tag == now->etag; };
    if ((condition.if_match && !matches(*condition.if_match)) ||
        (condition.if_none_match && matches(*condition.if_none_match)))
        return failure(Fault::precondition_failed, "The object does not meet the condition.");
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

// A new version gives others no more rights than the old one did.
Result<uint32_t> KeyPath::file_mode() const {
    if (!entry() || !S_ISREG(entry()->attr.mode)) return 0666U;
    const client::Attr &old = entry()->attr, &parent = deepest_parent().attr;
    const uint32_t kept = 0600 | (old.mode & 0777), only_owner = kept & 0700;
    const uint32_t group = (parent.mode & S_ISGID) != 0 ? parent.gid : entries(fs_).gid();
    const bool inherits_acl = (parent.flags & InodeFlags::kDefaultAcl) != 0;
    Bytes inherited;
    if (inherits_acl) {
        LFS_ASSIGN(inherited, fs_->get_xattr(parent.ino, std::string(kDefaultAclName)));
    }
    const std::optional<Acl> acl = inherits_acl ? Acl::parse(inherited) : std::nullopt;
    if ((old.flags & InodeFlags::kAcl) == 0) {
        if (group == old.gid && (!acl || acl->is_only_mode())) return kept;
        return only_owner | (kept & (kept >> 3) & 7) * 011;  // the rights that everybody had
    }
    if (!acl || group != old.gid) return only_owner;
    const Result<Bytes> had = fs_->get_xattr(old.ino, std::string(kAclName));
    if (!had) return had.code() == Errc::nodata ? Status(Errc::again) : had.status();
    return *had == acl->with_mode(old.mode).bytes() ? kept : only_owner;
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
    if (object()) LFS_TRY(check(condition));
    EntryChange change{
        is_directory_key() ? EntryChange::Action::rmdir : EntryChange::Action::unlink,
        {deepest_parent().attr.ino, names_.back()}};
    if (condition.if_match || condition.if_none_match)
        change.expected = InodeVersion::of(old->attr);
    Status removed = entries(fs_).change(change).status();
    if (removed.code() == Errc::isdir || removed.code() == Errc::notdir) return Status(Errc::again);
    if (removed.code() != Errc::notempty) return removed;
    if (!object()) return {};
    change.action = EntryChange::Action::create;
    if (!change.expected) change.expected = InodeVersion{old->attr.ino};
    change.mode = S_IFDIR;
    change.label = implicit_label(fs_);
    LFS_TRY(entries(fs_).change(change));
    return Status(Errc::again);  // its last entry may have gone while it was still an object
}

Status KeyPath::remove(const Condition& condition) {
    LFS_TRY(with_retries([&] { return try_remove(condition); }));
    ignore(remove_empty_parents(), "the object is gone, and an empty directory is no object");
    return {};
}

Status KeyPath::remove_empty_parents() const {
    for (size_t depth = names_.size() - 1; depth > 1; --depth) {
        LFS_ASSIGN(const auto found, find_from_root(fs_, path(depth)));
        if (found.size() < depth) {
            depth = found.size() + 1;
            continue;
        }
        const client::Attr& directory = found.back().attr;
        if (Label::decode_start(found.back().label).kind != Label::Kind::implicit) return {};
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
