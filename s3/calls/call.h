// SPDX-License-Identifier: Apache-2.0
// Call: an authenticated request, as the handlers of routes.h see it, and the parts they share.
// single-thread: that of its connection, which may wait.
#pragma once

#include "common/base/limits.h"
#include "http/conditions.h"
#include "s3/calls/hash_thread.h"
#include "s3/protocol/range.h"
#include "s3/protocol/tags.h"
#include "s3/protocol/xml.h"
#include "s3/store/store.h"

namespace lumeofs::s3 {

using http::Reply;

struct Call {
    const Request& request;
    const store::Store store;
    const std::string& region;
    const std::string& key_name;
    const std::string origin;  // the scheme and host by which the client came
    Body body;
    // The body goes to the writer if the route has opened one, and else to `document`.
    std::unique_ptr<store::ObjectWriter> writer = {};
    std::unique_ptr<HashThread> hash_thread = {};
    std::string document = {};
    ContentSums sums = {};
    // The handler of a slow route calls it after its checks. Later errors may get the status 200.
    std::function<void()> accept = {};
};

inline Reply empty_reply(int status) {
    Reply reply(status, "", "");
    reply.headers.clear();
    return reply;
}
Reply xml_reply(XmlWriter& xml);
std::string in_quotes(const std::string& etag);
void add_time(XmlWriter& xml, std::string_view element, int64_t time_ns);
void add_user(XmlWriter& xml, std::string_view element, uint32_t uid);
void add_checksum(XmlWriter& xml, const Checksum& checksum);
Checksum stored_checksum(const Fields& stored);
Tags stored_tags(const Fields& stored);
Result<Fields> headers_to_store(const Request& request);  // the metadata and the tags
std::string object_url(const Call& call);

// `prefix` is "", or "x-amz-copy-source-" for the source of a copy.
http::Conditions read_conditions(const Request& request, const std::string& prefix);
http::Validators validators_of(const store::ObjectInfo& object);
// Names the header that caused the verdict.
Status unmet_read_condition(const Request& request,
                            const std::string& prefix,
                            http::Conditions::Verdict verdict);
Result<store::Condition> write_condition(const Request& request);
Result<std::unique_ptr<store::ObjectReader>> open_copy_source(const Call& call);
Status read_range(store::ObjectReader& reader, ByteRange range, const Sink& sink);
// Publishes the body as an object or a part, with these headers and its checksum.
Result<Reply> commit_body(Call& call, Fields headers);

}  // namespace lumeofs::s3
