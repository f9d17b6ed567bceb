// SPDX-License-Identifier: Apache-2.0
// The calls of a multipart upload.
#include <fmt/format.h>

#include "s3/calls/completion.h"
#include "s3/calls/routes.h"
#include "s3/protocol/limits.h"

namespace lumeofs::s3 {
namespace {

store::UploadName upload_of(const Call& call) {
    return {call.request.bucket, call.request.key, call.request.parameter("uploadId")};
}

Result<uint32_t> part_number_of(const Request& request) {
    const Result<uint32_t> number = request.number("partNumber", 0);
    if (number && *number >= 1 && *number <= store::kPartsMax) return *number;
    return error(Code::invalid_argument,
                 fmt::format("partNumber must be from 1 to {}", store::kPartsMax));
}

Result<const ChecksumKind*> planned_checksum(const Call& call) {
    LFS_ASSIGN(const store::PartList list,
               call.store.list_parts(upload_of(call), store::kPartsMax, 0));
    return find_checksum_kind(field_value(list.upload.headers, kChecksumAlgorithmHeader));
}

}  // namespace

Result<Reply> create_multipart_upload(Call& call) {
    const Request& request = call.request;
    LFS_ASSIGN(Fields headers, headers_to_store(request));
    LFS_ASSIGN(const Fields plan, checksum_plan(request));
    headers.insert(headers.end(), plan.begin(), plan.end());
    LFS_ASSIGN(const std::string id, call.store.start_upload(request.bucket, request.key, headers));
    XmlWriter xml("InitiateMultipartUploadResult");
    xml.text("Bucket", request.bucket).optional_text("Key", request.key);
    Reply reply = xml_reply(xml.text("UploadId", id));
    reply.headers.insert(plan.begin(), plan.end());
    return reply;
}

Status open_part(Call& call) {
    LFS_ASSIGN(const uint32_t number, part_number_of(call.request));
    LFS_ASSIGN(const ChecksumKind* kind, planned_checksum(call));
    LFS_TRY(call.body.require_checksum(kind));
    LFS_ASSIGN(call.writer, call.store.put_part(upload_of(call), number, call.body.size()));
    return {};
}

Result<Reply> upload_part(Call& call) { return commit_body(call, {}); }

Result<Reply> upload_part_copy(Call& call) {
    LFS_ASSIGN(const uint32_t number, part_number_of(call.request));
    LFS_ASSIGN(const ChecksumKind* kind, planned_checksum(call));
    LFS_ASSIGN(const auto source, open_copy_source(call));
    LFS_ASSIGN(
        const ByteRange range,
        parse_copy_range(call.request.header("x-amz-copy-source-range"), source->info().size));
    if (range.length > kBodyBytesMax)
        return error(Code::entity_too_large, "a part is limited to 5 GiB");
    LFS_ASSIGN(const auto writer,
               call.store.put_part(upload_of(call), number, range.length, source.get()));
    call.accept();
    ContentHasher hasher(kind);
    LFS_TRY(read_range(*source, range, [&](std::string_view data) {
        hasher.add(data);
        return writer->append(as_view(data));
    }));
    const ContentSums sums = hasher.finish();
    LFS_ASSIGN(const store::ObjectInfo part, writer->commit(sums.etag, sums.checksum.as_headers()));
    XmlWriter xml("CopyPartResult");
    add_time(xml, "LastModified", part.modified_ns);
    add_checksum(xml, sums.checksum);
    return xml_reply(xml.text("ETag", in_quotes(sums.etag)));
}

Result<Reply> list_parts(Call& call) {
    LFS_ASSIGN(const uint32_t after, call.request.number("part-number-marker", 0));
    LFS_ASSIGN(uint32_t limit, call.request.number("max-parts", kPageItemsMax));
    limit = std::min(limit, kPageItemsMax);
    const store::UploadName upload = upload_of(call);
    LFS_ASSIGN(const store::PartList page, call.store.list_parts(upload, after, limit));
    XmlWriter xml("ListPartsResult");
    xml.text("Bucket", upload.bucket).optional_text("Key", upload.key).text("UploadId", upload.id);
    add_user(xml, "Initiator", page.upload.uid);
    add_user(xml, "Owner", page.upload.uid);
    xml.text("StorageClass", "STANDARD").number("PartNumberMarker", after);
    xml.number("NextPartNumberMarker", page.parts.empty() ? after : page.parts.back().number);
    xml.number("MaxParts", limit).flag("IsTruncated", page.is_truncated);
    if (const std::string* algorithm = find_field(page.upload.headers, kChecksumAlgorithmHeader)) {
        xml.text("ChecksumAlgorithm", *algorithm);
        xml.text("ChecksumType", field_value(page.upload.headers, kChecksumTypeHeader));
    }
    for (const store::PartInfo& part : page.parts) {
        xml.open("Part").number("PartNumber", part.number);
        add_time(xml, "LastModified", part.modified_ns);
        add_checksum(xml, stored_checksum(part.headers));
        xml.text("ETag", in_quotes(part.etag)).number("Size", part.size).close();
    }
    return xml_reply(xml);
}

Result<Reply> complete_multipart_upload(Call& call) {
    const Request& request = call.request;
    LFS_ASSIGN(const store::Condition condition, write_condition(request));
    LFS_ASSIGN(const std::vector<store::PartInfo> listed, parse_part_list(call.document));
    const auto describe = [&](const std::vector<store::PartInfo>& stored,
                              store::ObjectInfo* result) {
        call.accept();
        return describe_completed(request, listed, stored, result);
    };
    LFS_ASSIGN(const store::ObjectInfo object,
               call.store.complete_upload(upload_of(call), listed, condition, describe));
    XmlWriter xml("CompleteMultipartUploadResult");
    xml.text("Location", object_url(call));
    xml.text("Bucket", request.bucket)
        .optional_text("Key", request.key)
        .text("ETag", in_quotes(object.etag));
    const Checksum checksum = stored_checksum(object.headers);
    add_checksum(xml, checksum);
    if (checksum.kind) xml.text("ChecksumType", checksum.type());
    return xml_reply(xml);
}

Result<Reply> abort_multipart_upload(Call& call) {
    LFS_TRY(call.store.abort_upload(upload_of(call)));
    return empty_reply(204);
}

}  // namespace lumeofs::s3
