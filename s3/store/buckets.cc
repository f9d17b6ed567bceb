// SPDX-License-Identifier: Apache-2.0
// The calls on buckets.
#include <sys/stat.h>

#include <algorithm>

#include "common/base/acl.h"
#include "s3/store/names.h"
#include "s3/store/store.h"
#include "s3/store/upload.h"

namespace lumeofs::s3::store {
namespace {

Status bucket_has(const std::string& what) {
    return failure(Fault::bucket_not_empty, "The bucket still contains " + what + ".");
}

enum class BucketPass : bool { check, remove };

// Uploads and the empty directories that no PUT has made go with the bucket.
Status clear_directory(
    const Connection& fs, InodeId parent, const FoundEntry& top, BucketPass pass, size_t depth) {
    if ((top.attr.flags & InodeFlags::kSnapshots) != 0) return bucket_has("snapshots");
    if (depth > kKeyBytesMax / 2) return bucket_has("paths that are too long for keys");
    const auto visit = [&](const FoundEntry& entry) {
        if (S_ISREG(entry.attr.mode) || is_labelled_object(entry)) return bucket_has("objects");
        if (!S_ISDIR(entry.attr.mode)) return bucket_has("links or special files");
        if (depth > 0 || !entry.name.starts_with(kUploadPrefix))
            return clear_directory(fs, top.attr.ino, entry, pass, depth + 1);
        return pass == BucketPass::remove ? end_upload(fs, top.attr.ino, entry) : Status();
    };
    LFS_TRY(for_each_entry(fs, {.directory = top.attr.ino, .limit = 32, .label_bytes = 64}, visit));
    if (pass == BucketPass::check) return {};
    const Status removed =
        entries(fs).change({EntryChange::Action::rmdir, {parent, top.name}}).status();
    return removed.code() == Errc::notempty ? bucket_has("objects") : removed;
}

}  // namespace

Result<std::vector<BucketInfo>> Store::list_buckets() const {
    std::vector<BucketInfo> buckets;
    const auto add = [&buckets](const FoundEntry& entry) {
        if (entry.is_readable) buckets.push_back({entry.name, entry.attr.btime_ns});
        return Status();
    };
    LFS_TRY(for_each_bucket(connection_, add));
    std::ranges::sort(buckets, {}, &BucketInfo::name);  // they came in the order of `name/`
    return buckets;
}

Result<BucketInfo> Store::find_bucket(const std::string& bucket) const {
    LFS_ASSIGN(const FoundEntry found, bucket_directory(connection_, bucket));
    return BucketInfo{bucket, found.attr.btime_ns, found.is_readable};
}

Result<bool> Store::shares_bucket(const std::string& bucket, const Connection& other) const {
    LFS_ASSIGN(const FoundEntry found, bucket_directory(connection_, bucket));
    return found.attr.ino == entries(other).root() &&
           connection_->volume_group() == other->volume_group();
}

Status Store::create_bucket(const std::string& bucket) const {
    if (!connection_->only_bucket.empty()) return find_bucket(bucket).status();
    const client::RemoteEntries fs = entries(connection_);
    Status made = check_new_bucket(bucket);
    if (made.is_ok()) {
        const Result<Bytes> acl = connection_->get_xattr(fs.root(), std::string(kDefaultAclName));
        if (acl.code() != Errc::nodata) LFS_TRY(explain_lost_root(acl.status()));
        const uint32_t mode = acl ? 0770 : 0700;
        made = fs.change({.at = {fs.root(), bucket}, .mode = S_IFDIR | mode}).status();
    }
    if (made.code() != Errc::exist && !fault_of(made)) return explain_lost_root(made);
    // Some clients create their bucket before each upload, whatever its name.
    const Result<FoundEntry> found = bucket_directory(connection_, bucket);
    if (!found && fault_of(made)) return made;
    if (found && (found->attr.uid == fs.uid() || fs.uid() == 0))
        return failure(Fault::bucket_owned, "You already own this bucket.");
    return failure(Fault::bucket_exists, "The name belongs to a file or to another user's bucket.");
}

Status Store::remove_bucket(const std::string& bucket) const {
    if (!connection_->only_bucket.empty())
        return {Errc::acces, "The access key of one bucket cannot delete a bucket"};
    const InodeId root = entries(connection_).root();
    return with_retries([&]() -> Status {
        LFS_ASSIGN(const FoundEntry top, bucket_directory(connection_, bucket));
        // This also tests the permission, before anything inside is removed.
        Status removed =
            entries(connection_).change({EntryChange::Action::rmdir, {root, bucket}}).status();
        if (removed.code() != Errc::notempty) return removed;
        LFS_TRY(clear_directory(connection_, root, top, BucketPass::check, 0));
        return clear_directory(connection_, root, top, BucketPass::remove, 0);
    });
}

}  // namespace lumeofs::s3::store
