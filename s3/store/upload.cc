// SPDX-License-Identifier: Apache-2.0
#include "s3/store/upload.h"

#include <fmt/format.h>
#include <sys/stat.h>

#include <algorithm>

#include "common/base/words.h"
#include "common/env/daemon.h"
#include "s3/store/names.h"
#include "s3/store/store.h"

namespace lumeofs::s3::store {
namespace {

constexpr std::string_view kPartPrefix = "part-";
constexpr std::string_view kEndedSuffix = ".ended";
constexpr uint32_t kPartLabelBytes = 512;
constexpr uint32_t kRemovalsAtOnce = 64;

bool is_upload_id(std::string_view id) {
    return id.size() == 32 && id.find_first_not_of("0123456789abcdef") == std::string_view::npos;
}

Status check_owner(const Connection& fs, const FoundEntry& upload) {
    const uint32_t uid = entries(fs).uid();
    if (upload.is_readable && (uid == upload.attr.uid || uid == 0)) return {};
    return {Errc::acces, "The upload belongs to another user."};
}

client::SortedRange uploads_in(InodeId bucket) {
    return {
        .directory = bucket, .prefix = std::string(kUploadPrefix), .label_bytes = kKeyBytesMax + 8};
}

std::optional<UploadInfo> describe_upload(const FoundEntry& entry, Label label) {
    std::string id = entry.name.substr(kUploadPrefix.size());
    if (!S_ISDIR(entry.attr.mode) || label.kind != Label::Kind::upload || !is_upload_id(id))
        return std::nullopt;
    return UploadInfo{std::move(label.name),
                      std::move(id),
                      entry.attr.btime_ns,
                      entry.attr.uid,
                      std::move(label.headers),
                      label.numbers.empty() ? Visibility::inherited
                                            : static_cast<Visibility>(label.numbers.front())};
}

std::optional<StoredPart> finished_part(const FoundEntry& entry) {
    const auto number = parse_number(entry.name.substr(kPartPrefix.size()));
    if (!number || *number > kPartsMax || !S_ISREG(entry.attr.mode)) return std::nullopt;
    const Label label = Label::decode(entry.label);
    StoredPart part{{static_cast<uint32_t>(*number),
                     label.name,
                     label.headers,
                     entry.attr.size,
                     entry.attr.mtime.ns()},
                    entry};
    if (label.kind == Label::Kind::separate_part) {
        if (!label.numbers.empty()) part.widest_mode = static_cast<uint32_t>(label.numbers.front());
        return part;
    }
    if (label.kind != Label::Kind::placed_part || label.numbers.size() != 3) return std::nullopt;
    part.info.size = label.numbers[0];
    part.data = InodeId{label.numbers[1]};
    part.offset = label.numbers[2];
    return part;
}

Status remove_upload_files(const Connection& fs, InodeId directory) {
    for (;;) {
        LFS_ASSIGN(const client::SortedPage page,
                   entries(fs).read_sorted({.directory = directory, .limit = kRemovalsAtOnce}));
        std::vector<EntryChange> removals;
        removals.reserve(page.entries.size());
        for (const FoundEntry& entry : page.entries) {
            removals.push_back({.action = EntryChange::Action::unlink,
                                .at = {directory, entry.name},
                                .bypasses_trash = true});
        }
        for (const Result<client::Attr>& removed : entries(fs).change_in_parallel(removals)) {
            if (!is_gone(removed.code())) LFS_TRY(removed);
        }
        if (!page.next) return {};
    }
}

}  // namespace

Status missing_upload() {
    return failure(Fault::no_such_upload,
                   "The upload does not exist. It may have been completed, aborted or expired.");
}

std::string part_file_name(uint32_t number) { return fmt::format("{}{:05}", kPartPrefix, number); }

Status end_upload(const Connection& fs, InodeId bucket, const FoundEntry& directory) {
    LFS_TRY(check_owner(fs, directory));
    client::Location place{bucket, directory.name};
    if (!place.name.ends_with(kEndedSuffix)) {
        place.name += kEndedSuffix;
        LFS_TRY(entries(fs).rename_directory({bucket, directory.name}, place));
    }
    return with_retries([&] {
        Status removed = remove_upload_files(fs, directory.attr.ino);
        const EntryChange last{
            .action = EntryChange::Action::rmdir, .at = place, .bypasses_trash = true};
        if (removed.is_ok()) removed = entries(fs).change(last).status();
        if (removed.code() == Errc::notempty) return Status(Errc::again);  // a late part
        return is_gone(removed.code()) ? Status() : removed;
    });
}

Result<Upload> Upload::find(const Connection& fs, const UploadName& name) {
    if (!is_bucket_name(name.bucket)) return missing_bucket();
    std::string path = name.bucket;
    if (is_upload_id(name.id)) path += fmt::format("/{}{}", kUploadPrefix, name.id);
    LFS_ASSIGN(const std::vector<FoundEntry> found, find_from_root(fs, path));
    if (found.empty() || !S_ISDIR(found[0].attr.mode)) return missing_bucket();
    if (found.size() < 2) return missing_upload();
    LFS_TRY(check_owner(fs, found[1]));
    const std::optional<UploadInfo> described =
        describe_upload(found[1], Label::decode(found[1].label));
    if (!described || described->key != name.key) return missing_upload();
    return Upload{fs, found[0].attr.ino, found[1], *described};
}

Result<StoredParts> Upload::read_parts(uint32_t after, size_t count) const {
    StoredParts parts;
    if (after >= kPartsMax) return parts;
    client::SortedRange range{.directory = directory.attr.ino,
                              .prefix = std::string(kPartPrefix),
                              .from = part_file_name(after + 1),
                              .label_bytes = kPartLabelBytes};
    bool has_looked_for_data = false;
    while (parts.finished.size() < count) {
        LFS_ASSIGN(const client::SortedPage page, entries(fs).read_sorted(range));
        for (const FoundEntry& entry : page.entries) {
            const std::optional<StoredPart> part = finished_part(entry);
            if (part && part->data && !std::exchange(has_looked_for_data, true)) {
                LFS_ASSIGN(parts.data, find_data());
            }
            if (part && (!part->data || (parts.data && parts.data->attr.ino == part->data))) {
                parts.finished.emplace(part->info.number, *part);
            } else {
                ++parts.claims;
            }
        }
        if (!page.next) break;
        range.from = *page.next;
    }
    return parts;
}

Result<std::optional<FoundEntry>> Upload::find_data() const {
    LFS_ASSIGN(const auto found, entries(fs).find(directory.attr.ino, kUploadDataName));
    if (found.empty() || !S_ISREG(found.front().attr.mode)) return std::optional<FoundEntry>();
    return std::optional(found.front());
}

Result<std::string> Store::start_upload(const std::string& bucket,
                                        const std::string& key,
                                        const Headers& headers) const {
    LFS_ASSIGN(KeyPath path, KeyPath::parse(connection_, bucket, key, visibility_));
    if (path.is_directory_key()) return data_in_directory();
    LFS_TRY(path.locate());
    LFS_TRY(path.check_put({}));
    LFS_ASSIGN(const uint32_t mode, path.upload_mode());
    Label label{Label::Kind::upload, key, headers};
    if (visibility_ != Visibility::inherited) label.numbers = {static_cast<uint64_t>(visibility_)};
    // The bucket's version rises with each upload, so ids sort by their start.
    const client::Attr& top = path.bucket().attr;
    std::string id = fmt::format("{:016x}{:016x}", top.version, system_random());
    const Result<client::Attr> made = entries(connection_)
                                          .change({.at = {top.ino, std::string(kUploadPrefix) + id},
                                                   .mode = S_IFDIR | mode,
                                                   .label = label.encode()});
    if (made.code() == Errc::acces)
        return Status(Errc::acces, "A multipart upload needs write permission on the bucket.");
    if (!made) return is_gone(made.code()) ? missing_bucket() : made.status();
    return id;
}

Result<PartList> Store::list_parts(const UploadName& upload, uint32_t after, uint32_t limit) const {
    LFS_ASSIGN(const Upload found, Upload::find(connection_, upload));
    const Result<StoredParts> stored = found.read_parts(after, size_t{limit} + 1);
    if (!stored) return is_gone(stored.code()) ? missing_upload() : stored.status();
    PartList page{found.info, {}, stored->finished.size() > limit};
    for (const auto& [number, part] : stored->finished) {
        if (page.parts.size() < limit) page.parts.push_back(part.info);
    }
    return page;
}

Status Store::abort_upload(const UploadName& upload) const {
    LFS_ASSIGN(const Upload found, Upload::find(connection_, upload));
    const Status ended = end_upload(connection_, found.bucket, found.directory);
    return is_gone(ended.code()) ? missing_upload() : ended;
}

// Uploads are stored by id and listed by key, so this reads all and keeps the first ones.
Result<UploadList> Store::list_uploads(const std::string& bucket,
                                       const ListRequest& request,
                                       const std::string& after_id) const {
    LFS_ASSIGN(const FoundEntry top, bucket_directory(connection_, bucket));
    UploadList page;
    std::map<std::pair<std::string, std::string>, UploadInfo> first;  // a prefix has no id
    const auto consider = [&](const FoundEntry& entry) {
        std::optional<UploadInfo> one = describe_upload(entry, Label::decode_start(entry.label));
        if (!one || !one->key.starts_with(request.prefix) ||
            !check_owner(connection_, entry).is_ok())
            return Status();
        if (std::string prefix = common_prefix(one->key, request); !prefix.empty())
            one = UploadInfo{std::move(prefix)};
        if (one->key > request.after ||
            (one->key == request.after && !after_id.empty() && one->id > after_id))
            first[{one->key, one->id}] = *one;
        if (first.size() > request.limit) {
            first.erase(std::prev(first.end()));
            page.is_truncated = request.limit > 0;
        }
        return Status();
    };
    LFS_TRY(for_each_entry(connection_, uploads_in(top.attr.ino), consider));
    for (const auto& [place, one] : first) {
        one.id.empty() ? page.prefixes.push_back(one.key) : page.uploads.push_back(one);
        page.next_key = one.key;
        page.next_id = one.id;
    }
    return page;
}

Result<uint64_t> Store::expire_uploads(IdleUploads& idle) const {
    uint64_t count = 0;
    // The buckets and uploads of other users are left to their keys.
    const auto only_failure = [](const Status& status) {
        return is_failure(status.code()) ? status : Status();
    };
    const auto sweep = [&](const FoundEntry& bucket) {
        const auto expire = [&](const FoundEntry& upload) {
            if (Label::decode_start(upload.label).kind != Label::Kind::upload ||
                (!upload.name.ends_with(kEndedSuffix) &&
                 !idle.is_abandoned(upload.name, upload.attr.mtime.ns())))
                return Status();
            const Status ended = end_upload(connection_, bucket.attr.ino, upload);
            if (ended.is_ok()) ++count;
            return only_failure(ended);
        };
        return only_failure(for_each_entry(connection_, uploads_in(bucket.attr.ino), expire));
    };
    LFS_TRY(for_each_bucket(connection_, sweep));
    return count;
}

}  // namespace lumeofs::s3::store
