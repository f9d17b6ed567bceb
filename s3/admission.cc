// SPDX-License-Identifier: Apache-2.0
#include "s3/admission.h"

#include <algorithm>

#include "common/base/words.h"
#include "s3/calls/form_policy.h"
#include "s3/protocol/encoding.h"
#include "s3/protocol/limits.h"
#include "s3/store/key_path.h"

namespace lumeofs::s3 {
namespace {

Status check_body_size(const Route& route, uint64_t size) {
    if (route.open_writer) {
        if (size <= kBodyBytesMax) return {};
        return error(Code::entity_too_large,
                     "a request is limited to " + size_text(kBodyBytesMax) + ": upload in parts");
    }
    const size_t limit = route.target.starts_with("POST") ? kXmlBytesMax : kOtherBodyBytesMax;
    if (size <= limit) return {};
    return error(Code::max_message_length_exceeded, "this body is limited to " + size_text(limit));
}

// The caller is not authenticated yet, and learns nothing about the cluster.
Result<AccessKey> key_or(Result<AccessKey> key, const Status& if_unknown) {
    if (key) return key;
    if (key.code() == Errc::acces) return if_unknown;
    return error(Code::service_unavailable, "the gateway cannot check access keys now");
}

// With response-*, a stranger could choose how a browser treats the object.
bool is_plain_download(const Request& request) {
    const auto is_call = [](const auto& parameter) {
        const std::string& name = parameter.first;
        return name.starts_with("response-") || is_subresource(name) || name == "attributes";
    };
    return (request.method == "GET" || request.method == "HEAD") && !request.key.empty() &&
           std::ranges::none_of(request.query, is_call);
}

// With the calls by which clients find a bucket first.
bool is_listing(const Request& request) {
    const Result<const Route*> route = find_route(request);
    return route &&
           is_listed("ListObjects ListObjectsV2 HeadBucket GetBucketLocation", (*route)->name);
}

}  // namespace

Result<AccessKey> Admission::find_key(const std::string& id) const {
    return key_or(
        gateway_.keys.find(id),
        error(Code::invalid_access_key_id, "the access key is unknown, expired or revoked"));
}

void Admission::drop_ignored_headers() {
    std::erase_if(request_.headers, [this](const auto& field) {
        return std::ranges::count(gateway_.options.ignored_headers, field.first) != 0;
    });
}

Result<Body> Admission::admit() {
    if (!is_signed(request_)) return admit_unsigned();
    LFS_ASSIGN(const Signature signature,
               parse_signature(request_, gateway_.clock.wall_now() / kSecond));
    LFS_ASSIGN(AccessKey key, find_key(signature.access_key));
    LFS_ASSIGN(const Signer signer, verify_signature(request_, signature, key.secret));
    key_ = std::move(key);
    LFS_TRY(move_parameters_to_headers(&request_));
    drop_ignored_headers();
    LFS_ASSIGN(route_, find_route(request_));

    LFS_ASSIGN(Checksum expected, checksum_in(request_.headers));
    // In this call the header describes the object, not the body.
    if (route_->handler == complete_multipart_upload) expected = {};
    LFS_ASSIGN(Body body, Body::open(request_, signature.payload, signer, expected));
    LFS_TRY(check_body_size(*route_, body.size()));
    return body;
}

Result<Body> Admission::admit_unsigned() {
    const Status refusal = error(Code::access_denied, "the request is not signed");
    drop_ignored_headers();
    if (is_plain_download(request_)) {
        request_.query.clear();  // pages add parameters of their own to defeat caches
    } else if (std::ranges::count(gateway_.options.listed_buckets, request_.bucket) == 0 ||
               !is_listing(request_)) {
        return refusal;
    }
    LFS_ASSIGN(key_, key_or(gateway_.keys.find_public(request_.bucket), refusal));
    LFS_ASSIGN(route_, find_route(request_));
    LFS_ASSIGN(Body body, Body::open(request_, kUnsignedPayload, Signer({}, ""), {}));
    if (body.size() > 0) return refusal;
    return body;
}

Result<Body> Admission::admit(const Form& form) {
    LFS_ASSIGN(const Signature signature, parse_form_signature(form.fields));
    LFS_ASSIGN(AccessKey key, find_key(signature.access_key));
    LFS_TRY(verify_form_signature(form.fields, signature, key.secret));
    key_ = std::move(key);
    LFS_ASSIGN(FormUpload upload, admit_form(request_, form, gateway_.clock.wall_now() / kSecond));
    request_ = std::move(upload.request);
    drop_ignored_headers();
    LFS_ASSIGN(route_, form_route(request_));
    return Body::of_form(request_, upload.sizes);
}

Status Admission::check_published(const store::Store& own) const {
    const Status refusal = error(Code::access_denied,
                                 "public-read needs a bucket that an administrator has published "
                                 "with `lumeofs token create --public`");
    LFS_ASSIGN(const AccessKey key, key_or(gateway_.keys.find_public(request_.bucket), refusal));
    LFS_ASSIGN(const store::Connection published, gateway_.keys.connect(key));
    LFS_ASSIGN(const bool is_same, own.shares_bucket(request_.bucket, published));
    return is_same ? Status() : refusal;
}

Result<store::Store> Admission::open_store() const {
    LFS_ASSIGN(const store::Visibility visibility, visibility_of(request_));
    const Result<store::Connection> connection = gateway_.keys.connect(key_);
    LFS_TRY(store::explain_lost_root(connection.status()));
    store::Store own(*connection, visibility);
    if (visibility == store::Visibility::everybody) LFS_TRY(check_published(own));
    return own;
}

}  // namespace lumeofs::s3
