// SPDX-License-Identifier: Apache-2.0
// Writes a part into its slot or, if that is not possible, into its own file (upload.h).
#include <sys/stat.h>

#include "s3/store/upload.h"
#include "s3/store/version_reader.h"

namespace lumeofs::s3::store {
namespace {

constexpr uint64_t kSlotsSkippedMax = 1'024;
constexpr uint32_t kPartMode = 0644;  // the upload's directory decides who gets this far

struct Slot {
    uint64_t offset = 0;
    InodeVersion claim;
};

class PartWriter final : public ObjectWriter {
public:
    PartWriter(Connection fs,
               client::Location place,
               std::unique_ptr<OpenFile> file,
               uint64_t size,
               std::optional<Slot> slot,
               std::optional<uint32_t> widest_mode = {})
        : fs_(std::move(fs)),
          place_(std::move(place)),
          body_(std::move(file), {slot ? slot->offset : 0, size}),
          size_(size),
          slot_(slot),
          widest_mode_(widest_mode) {}
    // Once no write can arrive late, the client's next attempt may have the slot.
    ~PartWriter() override {
        if (!slot_ || has_used_slot_ || !body_.file()->finish_writing().is_ok()) return;
        ignore(entries(fs_).change({.action = EntryChange::Action::unlink,
                                    .at = place_,
                                    .expected = slot_->claim,
                                    .bypasses_trash = true}),
               "the next attempt then gets a file of its own");
    }
    PartWriter(const PartWriter&) = delete;
    PartWriter& operator=(const PartWriter&) = delete;

    Status append(View data) override {
        Status written = body_.append(data);
        has_used_slot_ = has_used_slot_ || is_failure(written.code());
        return written;
    }
    void observe(std::function<void(const Buffer&)> observer) override {
        body_.on_piece = std::move(observer);
    }
    Result<ObjectInfo> commit(const std::string& etag, const Headers& headers) override {
        has_used_slot_ = true;
        LFS_ASSIGN(EntryChange change, body_.finish());
        Label label{Label::Kind::separate_part, etag, headers};
        if (widest_mode_) label.numbers = {*widest_mode_};
        if (slot_) {
            label.kind = Label::Kind::placed_part;
            label.numbers = {size_, body_.file()->ino().value, slot_->offset};
            change = {};
        }
        change.at = place_;
        change.mode = S_IFREG | (widest_mode_ ? 0600 : kPartMode);
        change.label = label.encode();
        change.bypasses_trash = true;
        const Result<client::Attr> stored = entries(fs_).change(change);
        if (!stored) return is_gone(stored.code()) ? missing_upload() : stored.status();
        return ObjectInfo{"", size_, stored->mtime.ns(), stored->uid, etag, headers};
    }

private:
    const Connection fs_;
    const client::Location place_;
    Body body_;
    const uint64_t size_;
    const std::optional<Slot> slot_;
    const std::optional<uint32_t> widest_mode_;
    bool has_used_slot_ = false;  // its state may be in doubt, so the claim stays
};

// The shorter last part may arrive first. A wrong guess only makes the completion copy.
bool looks_like_slot_size(uint32_t number, uint64_t size) {
    return size >= kPartBytesMin && (number == 1 || size % (1 << 20) == 0 || size % 1'000'000 == 0);
}

Status create_upload_data(const Upload& upload, const UploadName& name, uint64_t slot_size) {
    LFS_ASSIGN(KeyPath path,
               KeyPath::parse(upload.fs, name.bucket, name.key, upload.info.visibility));
    LFS_ASSIGN(const std::unique_ptr<OpenFile> file, path.stage({}));
    const Label label{.kind = Label::Kind::upload_data, .numbers = {slot_size}};
    const Result<client::Attr> named =
        entries(upload.fs).change({.action = EntryChange::Action::link,
                                   .at = {upload.directory.attr.ino, kUploadDataName},
                                   .expected = InodeVersion(),
                                   .source = file->ino(),
                                   .label = label.encode()});
    return named.code() == Errc::again ? Status() : named.status();  // another part was first
}

// Errc::again: the part gets no slot.
Result<uint64_t> slot_offset(const Upload& upload, const FoundEntry& data, const PartInfo& part) {
    const Label label = Label::decode(data.label);
    if (label.kind != Label::Kind::upload_data || label.numbers.size() != 1) return Errc::again;
    const uint64_t slot_size = label.numbers.front(), offset = (part.number - 1) * slot_size;
    if (part.size > slot_size || part.size == 0) return Errc::again;
    if (offset <= data.attr.size) return offset;
    // Quotas count the skipped slots, and a client need not use every part number.
    if ((offset - data.attr.size) / slot_size > kSlotsSkippedMax) return Errc::again;
    LFS_ASSIGN(const client::StatFs room, upload.fs->statfs(upload.directory.attr.ino));
    if (offset + part.size <= data.attr.size + room.free_bytes) return offset;
    LFS_ASSIGN(const auto grown, upload.find_data());  // other parts may have used that room
    if (!grown || offset + part.size > grown->attr.size + room.free_bytes) return Errc::again;
    return offset;
}

Result<std::unique_ptr<ObjectWriter>> write_into_slot(const Upload& upload,
                                                      const UploadName& name,
                                                      const PartInfo& part) {
    const client::RemoteEntries fs = entries(upload.fs);
    LFS_ASSIGN(std::optional<FoundEntry> data, upload.find_data());
    if (!data && looks_like_slot_size(part.number, part.size)) {
        LFS_TRY(create_upload_data(upload, name, part.size));
        LFS_ASSIGN(data, upload.find_data());
    }
    if (!data) return Errc::again;
    LFS_ASSIGN(const uint64_t offset, slot_offset(upload, *data, part));
    const client::Location place{upload.directory.attr.ino, part_file_name(part.number)};
    LFS_ASSIGN(const client::Attr claim,
               fs.change({.at = place,
                          .expected = InodeVersion(),
                          .mode = S_IFREG | kPartMode,
                          .label = Label{Label::Kind::claimed_slot}.encode()}));
    LFS_ASSIGN(const std::optional<FoundEntry> still, upload.find_data());
    if (!still || still->attr.ino != data->attr.ino) return Errc::again;
    LFS_ASSIGN(auto file, OpenFile::adopt(upload.fs, fs.open_for_writing(data->attr.ino)));
    return std::unique_ptr<ObjectWriter>(std::make_unique<PartWriter>(
        upload.fs, place, std::move(file), part.size, Slot{offset, InodeVersion::of(claim)}));
}

// Nothing unless `source` has fewer readers than the object would have.
Result<std::optional<uint32_t>> limit_of_source(const Upload& upload,
                                                const UploadName& name,
                                                const ObjectReader* source) {
    if (source == nullptr) return std::optional<uint32_t>();
    LFS_ASSIGN(KeyPath path,
               KeyPath::parse(upload.fs, name.bucket, name.key, upload.info.visibility));
    LFS_TRY(path.locate());
    LFS_ASSIGN(const uint32_t mode,
               path.widest_mode_of_copy(static_cast<const VersionReader*>(source)->lineage()));
    return mode == 0777 ? std::nullopt : std::optional(mode);
}

}  // namespace

Result<std::unique_ptr<ObjectWriter>> Store::put_part(const UploadName& upload,
                                                      uint32_t number,
                                                      uint64_t size,
                                                      const ObjectReader* source) const {
    if (number < 1 || number > kPartsMax)
        return Status(Errc::inval, "A part number must be between 1 and 10000.");
    if (source) LFS_TRY(static_cast<const VersionReader*>(source)->check_copyable());
    LFS_ASSIGN(const Upload found, Upload::find(connection_, upload));
    LFS_ASSIGN(const std::optional<uint32_t> widest_mode, limit_of_source(found, upload, source));
    if (!widest_mode) {  // the file of the slots may have more readers
        auto placed = write_into_slot(found, upload, {.number = number, .size = size});
        if (!lost_race(placed.code())) return placed;
    }
    const client::Location place{found.directory.attr.ino, part_file_name(number)};
    std::unique_ptr<OpenFile> file;
    if (size > kInlineMax) {
        const auto staged =
            entries(connection_).create_unnamed(place.parent, widest_mode ? 0600 : kPartMode);
        if (is_gone(staged.code())) return missing_upload();
        LFS_ASSIGN(file, OpenFile::adopt(connection_, staged));
    }
    return std::unique_ptr<ObjectWriter>(std::make_unique<PartWriter>(
        connection_, place, std::move(file), size, std::nullopt, widest_mode));
}

}  // namespace lumeofs::s3::store
