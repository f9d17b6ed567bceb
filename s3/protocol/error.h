// SPDX-License-Identifier: Apache-2.0
// S3's error codes. A Status carries one in a range of Errc that never leaves this program. Pure.
#pragma once

#include <optional>
#include <string_view>

#include "common/base/result.h"

namespace lumeofs::s3 {

enum class Code : uint8_t {
    access_denied,
    authorization_header_malformed,
    authorization_query_parameters_error,
    bad_digest,
    bucket_already_exists,
    bucket_not_empty,
    entity_too_large,
    entity_too_small,
    incomplete_body,
    insufficient_storage,
    internal_error,
    invalid_access_key_id,
    invalid_argument,
    invalid_bucket_name,
    invalid_digest,
    invalid_object_name,
    invalid_part,
    invalid_part_order,
    invalid_policy_document,
    invalid_range,
    invalid_request,
    invalid_tag,
    invalid_uri,
    key_too_long,
    malformed_post_request,
    malformed_xml,
    max_message_length_exceeded,
    max_post_pre_data_length_exceeded,
    metadata_too_large,
    missing_content_length,
    no_such_bucket,
    no_such_key,
    no_such_upload,
    not_implemented,
    object_name_conflict,
    precondition_failed,
    quota_exceeded,
    request_header_section_too_large,
    request_time_too_skewed,
    service_unavailable,
    signature_does_not_match,
    slow_down,
    content_sha256_mismatch,
};

struct ErrorKind {
    std::string_view name;
    int http_status;
};
ErrorKind kind_of(Code code);

Status error(Code code, std::string_view message);
std::optional<Code> code_of(const Status& status);  // nothing unless error() made it

}  // namespace lumeofs::s3
