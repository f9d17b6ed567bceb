// SPDX-License-Identifier: Apache-2.0
#include "s3/calls/call.h"

#include "s3/protocol/encoding.h"
#include "s3/protocol/metadata.h"

namespace lumeofs::s3 {
namespace {

Result<std::optional<std::string>> single_etag(const Request& request, const std::string& header) {
    if (!request.has_header(header)) return std::optional<std::string>();
    std::string etag(without_quotes(request.header(header)));
    if (etag.find_first_of("\",") == etag.npos) return std::optional(std::move(etag));
    return error(Code::not_implemented, "for a write, " + header + " takes one strong ETag or *");
}

}  // namespace

Reply xml_reply(XmlWriter& xml) { return {200, "application/xml", xml.finish()}; }

std::string in_quotes(const std::string& etag) { return '"' + etag + '"'; }

void add_time(XmlWriter& xml, std::string_view element, int64_t time_ns) {
    xml.text(element, iso_time(time_ns / kSecond));
}

void add_user(XmlWriter& xml, std::string_view element, uint32_t uid) {
    xml.open(element).number("ID", uid).number("DisplayName", uid).close();
}

void add_checksum(XmlWriter& xml, const Checksum& checksum) {
    if (checksum.kind) xml.text(checksum.kind->element, checksum.value);
}

Checksum stored_checksum(const Fields& stored) {
    const Result<Checksum> found = checksum_in(stored);
    return found && is_header_value(found->value) ? *found : Checksum();
}

// A file's owner can forge them on a mount.
Tags stored_tags(const Fields& stored) {
    const Result<Tags> tags = parse_tag_header(field_value(stored, store::kTagsHeader));
    return tags ? *tags : Tags();
}

Result<Fields> headers_to_store(const Request& request) {
    LFS_ASSIGN(Fields headers, metadata_to_store(request));
    LFS_ASSIGN(const Tags tags, parse_tag_header(request.header(store::kTagsHeader)));
    if (!tags.empty()) headers.emplace_back(store::kTagsHeader, tag_header(tags));
    return headers;
}

std::string object_url(const Call& call) {
    return call.origin + uri_encode(call.request.path, UriPart::path);
}

Status unmet_read_condition(const Request& request,
                            const std::string& prefix,
                            http::Conditions::Verdict verdict) {
    const bool wants_same = verdict == http::Conditions::Verdict::failed;
    const std::string by_etag = prefix + (wants_same ? "If-Match" : "If-None-Match");
    const std::string by_time = prefix + (wants_same ? "If-Unmodified-Since" : "If-Modified-Since");
    return store::unmet_condition(request.has_header(lower_case(by_etag)) ? by_etag : by_time);
}

http::Conditions read_conditions(const Request& request, const std::string& prefix) {
    return http::Conditions([&](const char* spelling) {
        const std::string name = prefix + lower_case(spelling), value = request.header(name);
        // Unlike HTTP, S3 accepts an ETag without quotes.
        const bool is_bare = name.ends_with("match") && request.has_header(name) && value != "*" &&
                             value.find('"') == value.npos;
        return is_bare ? in_quotes(value) : value;
    });
}

http::Validators validators_of(const store::ObjectInfo& object) {
    return {true, in_quotes(object.etag), object.modified_ns / kSecond};
}

Result<store::Condition> write_condition(const Request& request) {
    store::Condition condition;
    LFS_ASSIGN(condition.if_match, single_etag(request, "if-match"));
    LFS_ASSIGN(condition.if_none_match, single_etag(request, "if-none-match"));
    return condition;
}

Result<std::unique_ptr<store::ObjectReader>> open_copy_source(const Call& call) {
    LFS_ASSIGN(const ObjectName name, parse_copy_source(call.request.header("x-amz-copy-source")));
    LFS_ASSIGN(auto source, call.store.open(name.bucket, name.key));
    const auto verdict = read_conditions(call.request, "x-amz-copy-source-")
                             .evaluate(validators_of(source->info()), true);
    if (verdict == http::Conditions::Verdict::proceed) return source;
    return unmet_read_condition(call.request, "x-amz-copy-source-", verdict);
}

Status read_range(store::ObjectReader& reader, ByteRange range, const Sink& sink) {
    constexpr uint64_t kPieceBytes = 1 << 20;
    for (uint64_t done = 0; done < range.length; done += kPieceBytes) {
        const uint64_t length = std::min(kPieceBytes, range.length - done);
        LFS_ASSIGN(const client::ReadData data, reader.read(range.offset + done, length));
        for (const Buffer& part : data.parts) LFS_TRY(sink(as_text(part.view())));
    }
    return {};
}

Result<Reply> commit_body(Call& call, Fields headers) {
    const Fields checksum = call.sums.checksum.as_headers();
    headers.insert(headers.end(), checksum.begin(), checksum.end());
    LFS_TRY(call.writer->commit(call.sums.etag, headers));
    Reply reply = empty_reply(200);
    reply.headers.insert(checksum.begin(), checksum.end());
    reply.headers["ETag"] = in_quotes(call.sums.etag);
    return reply;
}

}  // namespace lumeofs::s3
