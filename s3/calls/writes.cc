// SPDX-License-Identifier: Apache-2.0
// The calls that write, copy and delete whole objects.
#include <fmt/format.h>

#include "common/base/text.h"
#include "s3/calls/failure.h"
#include "s3/calls/routes.h"
#include "s3/protocol/encoding.h"
#include "s3/protocol/limits.h"
#include "s3/protocol/metadata.h"

namespace lumeofs::s3 {
namespace {

// The data is read only if the request asks for a checksum that the source lacks.
Result<Checksum> checksum_of_copy(const Request& request, store::ObjectReader& source) {
    LFS_ASSIGN(const ChecksumKind* kind,
               find_checksum_kind(request.header(kChecksumAlgorithmHeader)));
    Checksum known = stored_checksum(source.info().headers);
    if (kind == nullptr || kind == known.kind) return known;
    Digest digest(kind->algorithm);
    LFS_TRY(read_range(source, {0, source.info().size}, [&digest](std::string_view data) {
        digest.add(data);
        return Status();
    }));
    return Checksum{kind, to_base64(digest.finish())};
}

Result<bool> replaces(const Request& request, const std::string& directive) {
    const std::string value = request.header(directive);
    if (value.empty() || value == "COPY" || value == "REPLACE") return value == "REPLACE";
    return error(Code::invalid_argument, directive + " must be COPY or REPLACE");
}

Result<Fields> headers_of_copy(const Request& request, const store::ObjectInfo& source) {
    LFS_ASSIGN(const bool has_metadata, replaces(request, "x-amz-metadata-directive"));
    LFS_ASSIGN(const bool has_tags, replaces(request, "x-amz-tagging-directive"));
    LFS_ASSIGN(const ObjectName name, parse_copy_source(request.header("x-amz-copy-source")));
    if (name.bucket == request.bucket && name.key == request.key && !has_metadata && !has_tags &&
        !request.has_header(kChecksumAlgorithmHeader))
        return error(Code::invalid_request, "a copy onto itself must replace the metadata");
    Fields headers = source.headers;
    if (has_metadata) {
        LFS_ASSIGN(headers, metadata_to_store(request));
    }
    std::erase_if(headers, [](const auto& field) {
        return field.first.starts_with("x-amz-checksum-") || field.first == store::kTagsHeader;
    });
    Tags tags = stored_tags(source.headers);
    if (has_tags) {
        LFS_ASSIGN(tags, parse_tag_header(request.header(store::kTagsHeader)));
    }
    if (!tags.empty()) headers.emplace_back(store::kTagsHeader, tag_header(tags));
    return headers;
}

Result<store::Removal> listed_removal(const XmlElement& object) {
    store::Condition condition;
    for (const XmlElement& field : object.children) {
        if (field.name == "ETag") {
            condition.if_match = without_quotes(field.text);
        } else if (field.name == "VersionId") {
            LFS_TRY(check_version_id(field.text));
        } else if (field.name != "Key") {
            return error(Code::not_implemented, excerpt(field.name) + " is not supported");
        } else if (field.has_literal_cr) {
            return error(Code::invalid_argument,
                         "the key has a literal carriage return, which XML reads as a line feed: "
                         "write it as &#13;");
        }
    }
    return store::Removal{object.text_of("Key"), condition};
}

}  // namespace

Status open_object(Call& call) {
    const Request& request = call.request;
    LFS_TRY(headers_to_store(request));
    LFS_ASSIGN(const store::Condition condition, write_condition(request));
    LFS_ASSIGN(call.writer,
               call.store.put(request.bucket, request.key, call.body.size(), condition));
    return {};
}

Result<Reply> put_object(Call& call) {
    LFS_ASSIGN(Fields metadata, headers_to_store(call.request));
    return commit_body(call, std::move(metadata));
}

Status open_posted_object(Call& call) {
    const Request& request = call.request;
    LFS_TRY(headers_to_store(request));
    LFS_ASSIGN(call.writer, call.store.put_at_most(request.bucket, request.key, call.body.size()));
    return {};
}

Result<Reply> post_object(Call& call) {
    const Request& request = call.request;
    LFS_ASSIGN(Reply reply, put_object(call));
    const std::string etag = reply.headers["ETag"],
                      status = request.header("success_action_status");
    std::string target = request.header("success_action_redirect");
    if (target.empty()) target = request.header("redirect");
    reply.status = status == "200" ? 200 : status == "201" ? 201 : 204;
    reply.headers["Location"] = object_url(call);
    if (target.starts_with("http://") || target.starts_with("https://")) {
        const size_t end = std::min(target.find('#'), target.size());
        reply.status = 303;
        reply.headers["Location"] =
            target.insert(end,
                          fmt::format("{}bucket={}&key={}&etag={}",
                                      target.find('?') < end ? '&' : '?',
                                      request.bucket,
                                      uri_encode(request.key, UriPart::query),
                                      uri_encode(etag, UriPart::query)));
    } else if (reply.status == 201) {
        XmlWriter xml("PostResponse");
        xml.text("Location", object_url(call)).text("Bucket", request.bucket);
        reply.body = xml.optional_text("Key", request.key).text("ETag", etag).finish();
        reply.headers["Content-Type"] = "application/xml";
    }
    return reply;
}

Result<Reply> copy_object(Call& call) {
    const Request& request = call.request;
    LFS_ASSIGN(const store::Condition condition, write_condition(request));
    LFS_ASSIGN(const auto source, open_copy_source(call));
    LFS_ASSIGN(Fields headers, headers_of_copy(request, source->info()));
    call.accept();
    LFS_ASSIGN(const Checksum checksum, checksum_of_copy(request, *source));
    if (checksum.kind) headers.emplace_back(checksum.kind->header, checksum.value);
    LFS_ASSIGN(const store::ObjectInfo copy,
               call.store.copy(*source, request.bucket, request.key, headers, condition));
    XmlWriter xml("CopyObjectResult");
    add_time(xml, "LastModified", copy.modified_ns);
    add_checksum(xml, checksum);
    return xml_reply(xml.text("ETag", in_quotes(copy.etag)));
}

Result<Reply> delete_object(Call& call) {
    LFS_ASSIGN(const store::Condition condition, write_condition(call.request));
    LFS_TRY(call.store.remove(call.request.bucket, call.request.key, condition));
    return empty_reply(204);
}

Result<Reply> delete_objects(Call& call) {
    LFS_ASSIGN(XmlElement list, parse_xml(call.document, "Delete"));
    const bool is_quiet = lower_case(trim(list.text_of("Quiet"))) == "true";
    std::vector<XmlElement>& objects = list.children;
    std::erase_if(objects, [](const XmlElement& one) { return one.name == "Quiet"; });
    const bool have_keys = std::ranges::all_of(objects, [](const XmlElement& one) {
        return one.name == "Object" && !one.text_of("Key").empty() &&
               one.find("Key")->children.empty() &&
               std::ranges::count(one.children, std::string("Key"), &XmlElement::name) == 1;
    });
    if (!have_keys || objects.empty() || objects.size() > kPageItemsMax)
        return error(Code::malformed_xml,
                     fmt::format("expected 1 to {} objects, each with one key", kPageItemsMax));
    LFS_TRY(call.store.find_bucket(call.request.bucket));
    call.accept();  // from here on, errors belong to single keys

    std::vector<store::Removal> removals;
    std::vector<Status> refusals;
    for (const XmlElement& object : objects) {
        Result<store::Removal> removal = listed_removal(object);
        refusals.push_back(removal.status());
        if (removal) removals.push_back(std::move(*removal));
    }
    const std::vector<Status> results = call.store.remove_all(call.request.bucket, removals);
    XmlWriter xml("DeleteResult");
    for (size_t at = 0, done = 0; at < objects.size(); ++at) {
        const XmlElement& object = objects[at];
        const Status& status = refusals[at].is_ok() ? results[done++] : refusals[at];
        if (status.is_ok() && is_quiet) continue;
        xml.open(status.is_ok() ? "Deleted" : "Error").text("Key", object.text_of("Key"));
        if (object.find("VersionId")) xml.text("VersionId", object.text_of("VersionId"));
        if (!status.is_ok()) {
            const Failure failure = describe_failure(status);
            xml.text("Code", failure.kind.name).text("Message", failure.message);
        }
        xml.close();
    }
    return xml_reply(xml);
}

}  // namespace lumeofs::s3
