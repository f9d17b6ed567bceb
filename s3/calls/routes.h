// SPDX-License-Identifier: Apache-2.0
// The supported S3 calls. A request with a subresource, an x-amz-* header or a write condition that
// its route does not know gets NotImplemented, because ignoring it could be a false success.
// thread-safe.
#pragma once

#include "s3/calls/call.h"

namespace lumeofs::s3 {

using OpenWriter = Status(Call&);      // runs before the body is read
using Handler = Result<Reply>(Call&);  // runs once the body is verified

// buckets.cc
Handler list_buckets, create_bucket, head_bucket, delete_bucket, get_bucket_location,
    get_bucket_versioning;
// listings.cc
Handler list_objects, list_objects_v2, list_object_versions, list_multipart_uploads;
// reads.cc
Handler get_object, head_object, get_object_attributes;
// tagging.cc
Handler get_object_tagging, put_object_tagging, delete_object_tagging;
// writes.cc
OpenWriter open_object, open_posted_object;
Handler put_object, post_object, copy_object, delete_object, delete_objects;
// multipart.cc
OpenWriter open_part;
Handler create_multipart_upload, upload_part, upload_part_copy, list_parts,
    complete_multipart_upload, abort_multipart_upload;

struct Route {
    std::string_view name;
    std::string_view
        target;  // "GET /", "GET /bucket" or "GET /bucket/key"; COPY is a PUT with a source
    std::string_view selector;  // a parameter that must be present
    // Further parameters and headers, as patterns of is_listed().
    std::string_view parameters, headers;
    Handler* handler;
    OpenWriter* open_writer = nullptr;

    bool is_slow() const;  // its work can outlast a client's timeout
};

Result<const Route*> find_route(const Request& request);
Result<const Route*> form_route(const Request& request);  // for the request of admit_form()
Result<store::Visibility> visibility_of(const Request& request);

}  // namespace lumeofs::s3
