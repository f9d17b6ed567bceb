// SPDX-License-Identifier: Apache-2.0
// The policy of a form upload: its signer's limits on what the holder of the form may store.
//
//   {"expiration": "2027-01-31T12:00:00Z",
//    "conditions": [{"bucket": "b"}, ["starts-with", "$key", "u/"],
//                   ["content-length-range", 1, 9000]]}
//
// Each condition must hold, and each field must have one. Pure.
#pragma once

#include "s3/protocol/body.h"
#include "s3/protocol/form.h"

namespace lumeofs::s3 {

struct FormUpload {
    // It has the key, and the fields of S3 instead of the real headers, which are unsigned.
    Request request;
    SizeRange sizes;
};

// Requires: the signature of the policy is verified.
Result<FormUpload> admit_form(const Request& post, const Form& form, int64_t now_seconds);

}  // namespace lumeofs::s3
