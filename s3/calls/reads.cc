// SPDX-License-Identifier: Apache-2.0
// The calls that read an object.
#include <algorithm>
#include <numeric>
#include <set>

#include "common/base/log.h"
#include "common/base/text.h"
#include "common/base/words.h"
#include "s3/calls/failure.h"
#include "s3/calls/routes.h"
#include "s3/protocol/encoding.h"
#include "s3/protocol/limits.h"
#include "s3/protocol/metadata.h"
#include "s3/protocol/range.h"

namespace lumeofs::s3 {
namespace {

// Up to this size, the data is read before the reply starts, and leaves together with the headers.
constexpr uint64_t kBufferedReplyBytesMax = 128 * 1024;

Result<std::optional<ByteRange>> range_of_part(const Request& request,
                                               const store::ObjectInfo& object) {
    if (request.has_header("range"))
        return error(Code::invalid_request, "Range and partNumber exclude each other");
    LFS_ASSIGN(const uint32_t number, request.number("partNumber", 0));
    const std::vector<uint64_t> sizes =
        object.part_sizes.empty() ? std::vector<uint64_t>{object.size} : object.part_sizes;
    if (number == 0 || number > sizes.size())
        return error(Code::invalid_part, fmt::format("the object has no part {}", number));
    if (object.size == 0) return std::optional<ByteRange>();
    const auto part = sizes.begin() + (number - 1);
    return std::optional(ByteRange{std::accumulate(sizes.begin(), part, uint64_t{0}), *part});
}

// `index` counts from 0.
Checksum part_checksum(const store::ObjectInfo& object, uint64_t index) {
    const std::string all = field_value(object.headers, kPartChecksumsHeader);
    const std::vector<std::string_view> values = split(all, ',');
    if (index >= values.size() || !is_header_value(values[index])) return {};
    return {stored_checksum(object.headers).kind, std::string(values[index])};
}

// A reply without data. `*range` becomes the bytes that belong into it.
Result<Reply> describe_object(const Request& request,
                              const store::ObjectInfo& object,
                              ByteRange* range) {
    using Verdict = http::Conditions::Verdict;
    const http::Conditions conditions = read_conditions(request, "");
    const http::Validators validators = validators_of(object);
    const Verdict verdict = conditions.evaluate(validators, true);
    if (verdict == Verdict::failed) return unmet_read_condition(request, "", verdict);

    Reply reply(verdict == Verdict::not_modified ? 304 : 200, "binary/octet-stream", "");
    LFS_ASSIGN(const Fields metadata, metadata_to_send(request, object.headers));
    for (const auto& [name, value] : metadata) reply.headers[name] = value;
    if (const std::string_view policy = sandbox_for(reply.headers["Content-Type"]); !policy.empty())
        reply.headers["Content-Security-Policy"] = policy;
    if (const size_t count = stored_tags(object.headers).size(); count > 0)
        reply.headers["x-amz-tagging-count"] = std::to_string(count);
    reply.headers["ETag"] = escape_controls(validators.etag);
    reply.headers["Last-Modified"] = http::http_date(*validators.modified);
    reply.headers["Accept-Ranges"] = "bytes";
    *range = {0, object.size};
    if (reply.status == 304) return reply;

    std::optional<ByteRange> part;
    if (request.has_parameter("partNumber")) {
        LFS_ASSIGN(part, range_of_part(request, object));
        if (!object.part_sizes.empty())
            reply.headers["x-amz-mp-parts-count"] = std::to_string(object.part_sizes.size());
    } else if (conditions.permits_range(validators)) {
        LFS_ASSIGN(part, parse_range(request.header("range"), object.size));
    }
    if (part) *range = *part;
    if (part && part->length > 0) {
        reply.status = 206;
        reply.headers["Content-Range"] = fmt::format(
            "bytes {}-{}/{}", part->offset, part->offset + part->length - 1, object.size);
    }
    // Clients verify the body against it. Unlike that of the object, a part's is sent unasked.
    const Checksum whole = stored_checksum(object.headers);
    Checksum checksum;
    if (request.has_parameter("partNumber") && !object.part_sizes.empty()) {
        checksum = part_checksum(object, *request.number("partNumber", 0) - 1);
    } else if (!part && request.header("x-amz-checksum-mode") == "ENABLED") {
        checksum = whole;
    }
    if (checksum.kind) {
        reply.headers[checksum.kind->header] = checksum.value;
        reply.headers[kChecksumTypeHeader] = whole.type();
    }
    return reply;
}

// The server sends no body for HEAD or 304, and never calls the source.
Reply with_length_only(Reply reply, uint64_t length) {
    reply.size = length;
    reply.source = [](uint64_t, MutableView) { return size_t{0}; };
    return reply;
}

Status read_into(store::ObjectReader& reader, ByteRange range, uint8_t* into) {
    return read_range(reader, range, [&into](std::string_view data) {
        into = std::ranges::copy(as_view(data), into).out;
        return Status();
    });
}

Status add_object_parts(const Request& request, const store::ObjectInfo& object, XmlWriter& xml) {
    const auto number = [&request](const char* header, uint64_t if_absent) {
        return request.has_header(header) ? parse_number(request.header(header))
                                          : std::optional(if_absent);
    };
    const std::optional<uint64_t> after = number("x-amz-part-number-marker", 0);
    const std::optional<uint64_t> limit = number("x-amz-max-parts", kPageItemsMax);
    if (!after || !limit)
        return error(Code::invalid_argument,
                     "x-amz-max-parts and x-amz-part-number-marker must be numbers");
    const uint64_t count = object.part_sizes.size(), first = std::min(*after, count);
    const uint64_t end = first + std::min({*limit, count - first, uint64_t{kPageItemsMax}});
    xml.open("ObjectParts").number("PartsCount", count).number("PartNumberMarker", *after);
    xml.number("NextPartNumberMarker", end)
        .number("MaxParts", *limit)
        .flag("IsTruncated", end < count);
    for (uint64_t at = first; at < end; ++at) {
        xml.open("Part").number("PartNumber", at + 1).number("Size", object.part_sizes[at]);
        add_checksum(xml, part_checksum(object, at));
        xml.close();
    }
    xml.close();
    return {};
}

}  // namespace

Result<Reply> get_object(Call& call) {
    LFS_ASSIGN(const std::shared_ptr<store::ObjectReader> reader,
               call.store.open(call.request.bucket, call.request.key));
    ByteRange range;
    LFS_ASSIGN(Reply reply, describe_object(call.request, reader->info(), &range));
    if (reply.status == 304) return with_length_only(std::move(reply), range.length);
    if (range.length <= kBufferedReplyBytesMax) {
        reply.body.resize(range.length);
        LFS_TRY(read_into(*reader, range, reinterpret_cast<uint8_t*>(reply.body.data())));
        return reply;
    }
    reply.size = range.length;
    reply.source = [reader, range](uint64_t at, MutableView into) -> size_t {
        const size_t length = std::min<uint64_t>(into.size(), range.length - at);
        const Status status = read_into(*reader, {range.offset + at, length}, into.data());
        if (status.is_ok()) return length;
        LFS_LOG(warn,
                "the download of {} was cut off: {}",
                shell_word(reader->info().key),
                describe_failure(status).message);
        return 0;
    };
    return reply;
}

Result<Reply> head_object(Call& call) {
    LFS_ASSIGN(const store::ObjectInfo object,
               call.store.head(call.request.bucket, call.request.key));
    ByteRange range;
    LFS_ASSIGN(Reply reply, describe_object(call.request, object, &range));
    return with_length_only(std::move(reply), range.length);
}

Result<Reply> get_object_attributes(Call& call) {
    const Request& request = call.request;
    const std::string names = request.header("x-amz-object-attributes");
    if (names.empty()) return error(Code::invalid_argument, "x-amz-object-attributes is missing");
    LFS_ASSIGN(const store::ObjectInfo object, call.store.head(request.bucket, request.key));
    const Checksum checksum = stored_checksum(object.headers);
    XmlWriter xml("GetObjectAttributesResponse");
    std::set<std::string_view> wanted;
    for (const std::string_view name : split(names, ',')) wanted.insert(trim(name));
    if (wanted.erase("ETag") != 0) xml.text("ETag", object.etag);
    if (wanted.erase("Checksum") != 0 && checksum.kind) {
        add_checksum(xml.open("Checksum"), checksum);
        xml.text("ChecksumType", checksum.type()).close();
    }
    if (wanted.erase("ObjectParts") != 0 && !object.part_sizes.empty())
        LFS_TRY(add_object_parts(request, object, xml));
    if (wanted.erase("StorageClass") != 0) xml.text("StorageClass", "STANDARD");
    if (wanted.erase("ObjectSize") != 0) xml.number("ObjectSize", object.size);
    if (!wanted.empty())
        return error(Code::invalid_argument, "unknown attribute " + excerpt(*wanted.begin()));
    Reply reply = xml_reply(xml);
    reply.headers["Last-Modified"] = http::http_date(object.modified_ns / kSecond);
    return reply;
}

}  // namespace lumeofs::s3
