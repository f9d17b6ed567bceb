// SPDX-License-Identifier: Apache-2.0
#include "s3/protocol/error.h"

namespace lumeofs::s3 {
namespace {

constexpr int kFirstErrc = 60'000;

}  // namespace

ErrorKind kind_of(Code code) {
    switch (code) {
        case Code::access_denied: return {"AccessDenied", 403};
        case Code::authorization_header_malformed: return {"AuthorizationHeaderMalformed", 400};
        case Code::authorization_query_parameters_error:
            return {"AuthorizationQueryParametersError", 400};
        case Code::bad_digest: return {"BadDigest", 400};
        case Code::bucket_already_exists: return {"BucketAlreadyExists", 409};
        case Code::bucket_not_empty: return {"BucketNotEmpty", 409};
        case Code::entity_too_large: return {"EntityTooLarge", 400};
        case Code::entity_too_small: return {"EntityTooSmall", 400};
        case Code::incomplete_body: return {"IncompleteBody", 400};
        case Code::insufficient_storage: return {"InsufficientStorage", 507};
        case Code::invalid_access_key_id: return {"InvalidAccessKeyId", 403};
        case Code::invalid_argument: return {"InvalidArgument", 400};
        case Code::invalid_bucket_name: return {"InvalidBucketName", 400};
        case Code::invalid_digest: return {"InvalidDigest", 400};
        case Code::invalid_object_name: return {"InvalidObjectName", 400};
        case Code::invalid_part: return {"InvalidPart", 400};
        case Code::invalid_part_order: return {"InvalidPartOrder", 400};
        case Code::invalid_policy_document: return {"InvalidPolicyDocument", 400};
        case Code::invalid_range: return {"InvalidRange", 416};
        case Code::invalid_request: return {"InvalidRequest", 400};
        case Code::invalid_tag: return {"InvalidTag", 400};
        case Code::invalid_uri: return {"InvalidURI", 400};
        case Code::key_too_long: return {"KeyTooLongError", 400};
        case Code::malformed_post_request: return {"MalformedPOSTRequest", 400};
        case Code::malformed_xml: return {"MalformedXML", 400};
        case Code::max_message_length_exceeded: return {"MaxMessageLengthExceeded", 400};
        case Code::max_post_pre_data_length_exceeded:
            return {"MaxPostPreDataLengthExceededError", 400};
        case Code::metadata_too_large: return {"MetadataTooLarge", 400};
        case Code::missing_content_length: return {"MissingContentLength", 411};
        case Code::no_such_bucket: return {"NoSuchBucket", 404};
        case Code::no_such_key: return {"NoSuchKey", 404};
        case Code::no_such_upload: return {"NoSuchUpload", 404};
        case Code::not_implemented: return {"NotImplemented", 501};
        case Code::object_name_conflict: return {"ObjectNameConflict", 409};
        case Code::precondition_failed: return {"PreconditionFailed", 412};
        case Code::quota_exceeded: return {"QuotaExceeded", 403};
        case Code::request_header_section_too_large: return {"RequestHeaderSectionTooLarge", 400};
        case Code::request_time_too_skewed: return {"RequestTimeTooSkewed", 403};
        case Code::service_unavailable: return {"ServiceUnavailable", 503};
        case Code::signature_does_not_match: return {"SignatureDoesNotMatch", 403};
        case Code::slow_down: return {"SlowDown", 503};
        case Code::content_sha256_mismatch: return {"XAmzContentSHA256Mismatch", 400};
        case Code::internal_error: break;
    }
    return {"InternalError", 500};
}

Status error(Code code, std::string_view message) {
    return {static_cast<Errc>(kFirstErrc + static_cast<int>(code)), message};
}

std::optional<Code> code_of(const Status& status) {
    const int number = static_cast<int>(status.code());
    if (number < kFirstErrc) return std::nullopt;
    return static_cast<Code>(number - kFirstErrc);
}

}  // namespace lumeofs::s3
