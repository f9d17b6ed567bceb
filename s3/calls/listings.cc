// SPDX-License-Identifier: Apache-2.0
// The listings of a bucket's objects and uploads.
#include "s3/calls/routes.h"
#include "s3/protocol/encoding.h"
#include "s3/protocol/limits.h"

namespace lumeofs::s3 {
namespace {

Result<store::ListRequest> read_list_request(const Request& request,
                                             const char* marker,
                                             const char* limit_name = "max-keys") {
    if (request.has_parameter("encoding-type") && request.parameter("encoding-type") != "url")
        return error(Code::invalid_argument, "encoding-type must be url");
    LFS_ASSIGN(const uint32_t limit, request.number(limit_name, kPageItemsMax));
    return store::ListRequest{request.parameter("prefix"),
                              request.parameter("delimiter"),
                              request.parameter(marker),
                              std::min(limit, kPageItemsMax)};
}

// The elements that all listings share.
class ListingWriter {
public:
    ListingWriter(std::string_view root, const Request& request, bool is_truncated)
        : xml(root), encodes_(request.has_parameter("encoding-type")) {
        add_name("Prefix", request.parameter("prefix"));
        const std::string delimiter = request.parameter("delimiter");
        if (!delimiter.empty()) add_name("Delimiter", delimiter);
        if (encodes_) xml.text("EncodingType", "url");
        xml.flag("IsTruncated", is_truncated);
    }

    void add_name(std::string_view element, const std::string& name) {
        xml.exact_text(element, encodes_ ? uri_encode(name, UriPart::path) : name);
    }

    // Leaves the element open.
    XmlWriter& open_entry(std::string_view element,
                          const store::ObjectInfo& object,
                          bool has_owner) {
        xml.open(element);
        add_name("Key", object.key);
        add_time(xml, "LastModified", object.modified_ns);
        xml.text("ETag", in_quotes(object.etag)).number("Size", object.size);
        if (has_owner) add_user(xml, "Owner", object.uid);
        return xml.text("StorageClass", "STANDARD");
    }

    Reply finish(const std::vector<std::string>& prefixes) {
        for (const std::string& prefix : prefixes) {
            xml.open("CommonPrefixes");
            add_name("Prefix", prefix);
            xml.close();
        }
        return xml_reply(xml);
    }

    XmlWriter xml;

private:
    const bool encodes_;
};

}  // namespace

Result<Reply> list_objects(Call& call) {
    LFS_ASSIGN(const store::ListRequest wanted, read_list_request(call.request, "marker"));
    LFS_ASSIGN(const store::ObjectList page, call.store.list(call.request.bucket, wanted));
    ListingWriter out("ListBucketResult", call.request, page.is_truncated);
    out.xml.text("Name", call.request.bucket).number("MaxKeys", wanted.limit);
    out.add_name("Marker", wanted.after);
    if (page.is_truncated) out.add_name("NextMarker", page.next);
    for (const store::ObjectInfo& object : page.objects)
        out.open_entry("Contents", object, true).close();
    return out.finish(page.prefixes);
}

Result<Reply> list_objects_v2(Call& call) {
    const Request& request = call.request;
    if (request.parameter("list-type") != "2")
        return error(Code::invalid_argument, "list-type must be 2");
    LFS_ASSIGN(store::ListRequest wanted, read_list_request(request, "start-after"));
    const std::string token = request.parameter("continuation-token");
    const std::optional<std::string> position = from_hex(token);
    if (!position) return error(Code::invalid_argument, "the continuation token is invalid");
    if (!token.empty()) wanted.after = *position;
    LFS_ASSIGN(const store::ObjectList page, call.store.list(request.bucket, wanted));

    ListingWriter out("ListBucketResult", request, page.is_truncated);
    out.xml.text("Name", request.bucket).number("MaxKeys", wanted.limit);
    out.xml.number("KeyCount", page.objects.size() + page.prefixes.size());
    if (request.has_parameter("start-after"))
        out.add_name("StartAfter", request.parameter("start-after"));
    if (request.has_parameter("continuation-token")) out.xml.text("ContinuationToken", token);
    if (page.is_truncated) out.xml.text("NextContinuationToken", to_hex(page.next));
    const bool has_owner = lower_case(request.parameter("fetch-owner")) == "true";
    for (const store::ObjectInfo& object : page.objects)
        out.open_entry("Contents", object, has_owner).close();
    return out.finish(page.prefixes);
}

Result<Reply> list_object_versions(Call& call) {
    const std::string version = call.request.parameter("version-id-marker");
    LFS_TRY(check_version_id(version));
    LFS_ASSIGN(const store::ListRequest wanted, read_list_request(call.request, "key-marker"));
    LFS_ASSIGN(const store::ObjectList page, call.store.list(call.request.bucket, wanted));
    ListingWriter out("ListVersionsResult", call.request, page.is_truncated);
    out.xml.text("Name", call.request.bucket).number("MaxKeys", wanted.limit);
    out.add_name("KeyMarker", wanted.after);
    out.xml.text("VersionIdMarker", version);
    if (page.is_truncated) {
        out.add_name("NextKeyMarker", page.next);
        out.xml.text("NextVersionIdMarker", "null");
    }
    for (const store::ObjectInfo& object : page.objects)
        out.open_entry("Version", object, true)
            .text("VersionId", "null")
            .flag("IsLatest", true)
            .close();
    return out.finish(page.prefixes);
}

Result<Reply> list_multipart_uploads(Call& call) {
    const Request& request = call.request;
    LFS_ASSIGN(const store::ListRequest wanted,
               read_list_request(request, "key-marker", "max-uploads"));
    const std::string after_id = request.parameter("upload-id-marker");
    LFS_ASSIGN(const store::UploadList page,
               call.store.list_uploads(request.bucket, wanted, after_id));
    ListingWriter out("ListMultipartUploadsResult", request, page.is_truncated);
    out.xml.text("Bucket", request.bucket).number("MaxUploads", wanted.limit);
    out.add_name("KeyMarker", wanted.after);
    out.add_name("NextKeyMarker", page.next_key);
    out.xml.text("UploadIdMarker", after_id).text("NextUploadIdMarker", page.next_id);
    for (const store::UploadInfo& upload : page.uploads) {
        out.xml.open("Upload");
        out.add_name("Key", upload.key);
        add_user(out.xml, "Initiator", upload.uid);
        add_user(out.xml, "Owner", upload.uid);
        add_time(out.xml, "Initiated", upload.started_ns);
        out.xml.text("UploadId", upload.id).text("StorageClass", "STANDARD").close();
    }
    return out.finish(page.prefixes);
}

}  // namespace lumeofs::s3
