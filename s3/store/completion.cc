// SPDX-License-Identifier: Apache-2.0
// Completes a multipart upload (upload.h). If the slots are the object, their file is renamed.
// Otherwise the parts are joined in a new file, which shares every whole chunk that is in place.
// Either way a failure leaves the upload as it was.
#include <fmt/format.h>

#include "s3/store/store.h"
#include "s3/store/upload.h"

namespace lumeofs::s3::store {
namespace {

// Consecutive bytes of one file.
struct Extent {
    const FoundEntry* file;
    client::DataRange range;
};

class Completion {
public:
    Completion(Upload upload, KeyPath& path) : upload_(std::move(upload)), path_(path) {}

    Result<ObjectInfo> run(const std::vector<PartInfo>& wanted,
                           const Condition& condition,
                           const DescribeObject& describe) {
        LFS_ASSIGN(stored_, upload_.read_parts(0, SIZE_MAX));
        ObjectInfo object{.key = upload_.info.key, .headers = upload_.info.headers};
        for (const PartInfo& part : wanted) {
            LFS_TRY(choose(part));
            object.size += chosen_.back().size;
            object.part_sizes.push_back(chosen_.back().size);
        }
        LFS_TRY(describe(chosen_, &object));
        EntryChange change{.action = EntryChange::Action::rename,
                           .guard = InodeVersion::of(upload_.directory.attr),
                           .from = {upload_.directory.attr.ino, kUploadDataName}};
        std::unique_ptr<OpenFile> joined;
        LFS_TRY(path_.locate());
        LFS_ASSIGN(const uint32_t mode, path_.file_mode());
        if (!is_in_place(mode)) {
            LFS_ASSIGN(joined, path_.stage(condition));
            LFS_TRY(join(*joined));
            change.action = EntryChange::Action::link;
            change.source = joined->ino();
        }
        const Label label{
            Label::Kind::object, object.etag, object.headers, object.part_sizes, upload_.info.id};
        return path_.publish(change, label, condition);
    }

private:
    Status choose(const PartInfo& wanted) {
        const auto found = stored_.finished.find(wanted.number);
        const StoredPart* part = found == stored_.finished.end() ? nullptr : &found->second;
        if (!part || part->info.etag != wanted.etag) {
            return failure(Fault::invalid_part,
                           fmt::format("Part {} is missing or has another ETag.", wanted.number));
        }
        if (!chosen_.empty() && chosen_.back().size < kPartBytesMin) {
            return failure(Fault::entity_too_small,
                           fmt::format("Part {} is smaller than 5 MiB, and is not the last one.",
                                       chosen_.back().number));
        }
        chosen_.push_back(part->info);
        path_.limit_mode(part->widest_mode);
        const FoundEntry* file = part->data ? &*stored_.data : &part->entry;
        if (extents_.empty() || extents_.back().file != file ||
            extents_.back().range.end() != part->offset)
            extents_.push_back({file, {part->offset, 0}});
        extents_.back().range.length += part->info.size;
        return {};
    }

    bool is_in_place(uint32_t widest_mode) const {
        const Extent& first = extents_.front();
        const std::optional<FoundEntry>& data = stored_.data;
        return data && extents_.size() == 1 && first.file == &*data && first.range.offset == 0 &&
               first.range.length == data->attr.size && stored_.claims == 0 &&
               stored_.finished.size() == chosen_.size() &&
               (data->attr.mode & 0777 & ~widest_mode) == 0 &&
               (data->attr.flags & (InodeFlags::kMayLackData | InodeFlags::kLostData)) == 0;
    }

    Status join(const OpenFile& target) const {
        uint64_t offset = 0;
        for (const Extent& extent : extents_) {
            LFS_ASSIGN(const auto source, OpenFile::to_read(upload_.fs, *extent.file));
            LFS_TRY(target.copy_from(*source, extent.range, offset));
            offset += extent.range.length;
        }
        LFS_TRY(target.finish_writing());
        if (!stored_.data || (stored_.data->attr.flags & InodeFlags::kLostData) == 0) return {};
        // The copy may have inherited the mark, but only parts that were never finished lost data.
        client::SetAttrs touch;
        touch.mtime_now = true;
        return upload_.fs->set_attributes(target.ino(), touch).status();
    }

    const Upload upload_;
    KeyPath& path_;
    StoredParts stored_;
    std::vector<PartInfo> chosen_;
    std::vector<Extent> extents_;
};

bool was_completed(KeyPath& path, const std::string& id) {
    const FoundEntry* entry = path.locate().is_ok() ? path.entry() : nullptr;
    return entry && entry->is_label_current && !id.empty() &&
           Label::decode(entry->label).upload_id == id;
}

}  // namespace

Result<ObjectInfo> Store::complete_upload(const UploadName& upload,
                                          const std::vector<PartInfo>& parts,
                                          const Condition& condition,
                                          const DescribeObject& describe) const {
    if (parts.empty()) return failure(Fault::invalid_part, "The list of parts is empty.");
    for (size_t i = 1; i < parts.size(); ++i) {
        if (parts[i - 1].number >= parts[i].number)
            return failure(Fault::invalid_part_order, "The part numbers must ascend.");
    }
    LFS_ASSIGN(KeyPath path, KeyPath::parse(connection_, upload.bucket, upload.key));
    Result<ObjectInfo> object = with_retries([&]() -> Result<ObjectInfo> {
        LFS_ASSIGN(Upload found, Upload::find(connection_, upload));
        LFS_ASSIGN(path,
                   KeyPath::parse(connection_, upload.bucket, upload.key, found.info.visibility));
        return Completion(std::move(found), path).run(parts, condition, describe);
    });
    if (fault_of(object.status()) && was_completed(path, upload.id)) object = path.object();
    if (object) ignore(abort_upload(upload), "the rest expires");
    return object;
}

}  // namespace lumeofs::s3::store
