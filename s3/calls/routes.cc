// SPDX-License-Identifier: Apache-2.0
#include "s3/calls/routes.h"

#include <fmt/format.h>

#include <cctype>

#include "common/base/text.h"
#include "s3/protocol/encoding.h"

namespace lumeofs::s3 {
namespace {

// The first match counts.
constexpr Route kRoutes[] = {
    {"ListBuckets",
     "GET /",
     "",
     "max-buckets continuation-token prefix bucket-region",
     "",
     list_buckets},
    {"CreateBucket", "PUT /bucket", "", "", "x-amz-acl", create_bucket},
    {"HeadBucket", "HEAD /bucket", "", "", "", head_bucket},
    {"DeleteBucket", "DELETE /bucket", "", "", "", delete_bucket},
    {"GetBucketLocation", "GET /bucket", "location", "", "", get_bucket_location},
    {"GetBucketVersioning", "GET /bucket", "versioning", "", "", get_bucket_versioning},
    {"ListMultipartUploads",
     "GET /bucket",
     "uploads",
     "prefix delimiter encoding-type max-uploads key-marker upload-id-marker",
     "",
     list_multipart_uploads},
    {"ListObjectVersions",
     "GET /bucket",
     "versions",
     "prefix delimiter encoding-type max-keys key-marker version-id-marker",
     "",
     list_object_versions},
    {"ListObjectsV2",
     "GET /bucket",
     "list-type",
     "prefix delimiter encoding-type max-keys start-after continuation-token fetch-owner",
     "",
     list_objects_v2},
    {"ListObjects",
     "GET /bucket",
     "",
     "prefix delimiter encoding-type max-keys marker",
     "",
     list_objects},
    {"DeleteObjects", "POST /bucket", "delete", "", "", delete_objects},
    {"CreateMultipartUpload",
     "POST /bucket/key",
     "uploads",
     "",
     "x-amz-acl x-amz-tagging",
     create_multipart_upload},
    {"UploadPart", "PUT /bucket/key", "uploadId", "partNumber", "", upload_part, open_part},
    {"UploadPartCopy",
     "COPY /bucket/key",
     "uploadId",
     "partNumber",
     "x-amz-copy-source x-amz-copy-source-if-* x-amz-copy-source-range",
     upload_part_copy},
    {"ListParts", "GET /bucket/key", "uploadId", "max-parts part-number-marker", "", list_parts},
    {"CompleteMultipartUpload",
     "POST /bucket/key",
     "uploadId",
     "",
     "if-match if-none-match x-amz-mp-object-size",
     complete_multipart_upload},
    {"AbortMultipartUpload", "DELETE /bucket/key", "uploadId", "", "", abort_multipart_upload},
    {"GetObjectTagging", "GET /bucket/key", "tagging", "versionId", "", get_object_tagging},
    {"PutObjectTagging", "PUT /bucket/key", "tagging", "versionId", "", put_object_tagging},
    {"DeleteObjectTagging",
     "DELETE /bucket/key",
     "tagging",
     "versionId",
     "",
     delete_object_tagging},
    {"GetObjectAttributes",
     "GET /bucket/key",
     "attributes",
     "versionId",
     "x-amz-object-attributes x-amz-max-parts x-amz-part-number-marker",
     get_object_attributes},
    {"GetObject", "GET /bucket/key", "", "versionId partNumber response-*", "", get_object},
    {"HeadObject", "HEAD /bucket/key", "", "versionId partNumber response-*", "", head_object},
    {"PutObject",
     "PUT /bucket/key",
     "",
     "",
     "if-match if-none-match x-amz-acl x-amz-tagging",
     put_object,
     open_object},
    {"CopyObject",
     "COPY /bucket/key",
     "",
     "",
     "if-match if-none-match x-amz-acl x-amz-tagging x-amz-copy-source x-amz-copy-source-if-*",
     copy_object},
    {"DeleteObject", "DELETE /bucket/key", "", "versionId", "if-match", delete_object},
};
constexpr Route kFormRoute = {"PostObject",
                              "POST /bucket",
                              "",
                              "",
                              "x-amz-acl x-amz-tagging",
                              post_object,
                              open_posted_object};

constexpr std::string_view kCommonHeaders =
    "x-amz-date x-amz-content-sha256 x-amz-decoded-content-length x-amz-trailer x-amz-meta-* "
    "x-amz-metadata-directive x-amz-tagging-directive x-amz-sdk-checksum-algorithm "
    "x-amz-checksum-algorithm x-amz-checksum-type x-amz-checksum-mode x-amz-user-agent x-amz-te "
    "x-amz-api-version x-amz-request-payer x-amz-optional-object-attributes "
    "x-amz-bypass-governance-retention";

// These ask only for what the gateway does anyway. No object has annotations or a lock.
constexpr std::string_view kDefaultValues =
    "x-amz-acl=private x-amz-acl=bucket-owner-full-control x-amz-acl= x-amz-storage-class=standard "
    "x-amz-storage-class= x-amz-tagging= x-amz-security-token= x-amz-bucket-namespace=global "
    "x-amz-object-annotation-directive=copy x-amz-object-annotation-directive=exclude "
    "x-amz-object-ownership=objectwriter x-amz-object-ownership=bucketownerpreferred "
    "x-amz-object-ownership=bucketownerenforced x-amz-bucket-object-lock-enabled=false "
    "x-amz-object-lock-legal-hold=off x-amz-object-lock-event-hold=off "
    "x-amz-server-side-encryption-bucket-key-enabled=false";

// S3 selects a call by a word without a value, and keeps adding such words. Other parameters that a
// route does not know are ignored, as by Amazon S3: pages add them to defeat caches.
bool selects_call(const std::string& name, const std::string& value) {
    const bool is_word = !name.empty() && std::isalpha(static_cast<uint8_t>(name[0])) != 0;
    return (is_word && value.empty() && !name.starts_with("x-")) || is_subresource(name) ||
           is_listed("partnumber uploadid versionid", lower_case(name));
}

Status check_supported(const Request& request, const Route& route) {
    if (request.has_parameter("cors"))
        return error(Code::not_implemented,
                     "CORS is set for all buckets: lumeofs-s3 --cors-origin");
    for (const auto& [name, value] : request.query) {
        if (name != route.selector && !is_listed(route.parameters, name) &&
            selects_call(name, value))
            return error(Code::not_implemented, "?" + excerpt(name) + " is not supported");
    }
    const bool writes = request.method != "GET" && request.method != "HEAD";
    for (const auto& [name, value] : request.headers) {
        if (!is_listed(writes ? "x-amz-* if-* content-range" : "x-amz-*", name)) continue;
        if (is_listed(kCommonHeaders, name) || is_listed(route.headers, name)) continue;
        if (is_listed(kDefaultValues, name + "=" + lower_case(value)) || find_checksum_kind(name))
            continue;
        // The value is not quoted, because it may be an encryption key.
        return error(Code::not_implemented,
                     fmt::format("{} does not support this {}", route.name, excerpt(name)));
    }
    return check_version_id(request.parameter("versionId"));
}

}  // namespace

bool Route::is_slow() const {
    return handler == copy_object || handler == upload_part_copy ||
           handler == complete_multipart_upload || handler == delete_objects;
}

Result<const Route*> find_route(const Request& request) {
    const bool copies = request.method == "PUT" && request.has_header("x-amz-copy-source");
    const char* path = request.bucket.empty() ? " /"
                       : request.key.empty()  ? " /bucket"
                                              : " /bucket/key";
    const std::string target = (copies ? "COPY" : request.method) + path;
    for (const Route& route : kRoutes) {
        if (route.target != target || request.method == "COPY") continue;
        if (!route.selector.empty() && !request.has_parameter(route.selector)) continue;
        LFS_TRY(check_supported(request, route));
        return &route;
    }
    return error(Code::not_implemented,
                 "this " + excerpt(request.method) + " request is not supported");
}

Result<const Route*> form_route(const Request& request) {
    LFS_TRY(check_supported(request, kFormRoute));
    return &kFormRoute;
}

Result<store::Visibility> visibility_of(const Request& request) {
    const std::string acl = lower_case(request.header("x-amz-acl"));
    if (acl == "private") return store::Visibility::owner_only;
    if (acl == "public-read" && !request.key.empty()) return store::Visibility::everybody;
    if (acl.empty() || acl == "bucket-owner-full-control" || acl == "bucket-owner-read")
        return store::Visibility::inherited;
    return error(Code::not_implemented,
                 "the ACL " + excerpt(acl) +
                     " is not supported here; an administrator publishes "
                     "a bucket with `lumeofs token create --public`");
}

}  // namespace lumeofs::s3
