// SPDX-License-Identifier: Apache-2.0
// The calls on buckets.
#include <algorithm>

#include "s3/calls/routes.h"

namespace lumeofs::s3 {

Result<Reply> list_buckets(Call& call) {
    LFS_ASSIGN(const uint32_t limit, call.request.number("max-buckets", UINT32_MAX));
    if (limit == 0) return error(Code::invalid_argument, "max-buckets must be at least 1");
    const std::string prefix = call.request.parameter("prefix");
    const std::string after = call.request.parameter("continuation-token");
    LFS_ASSIGN(std::vector<store::BucketInfo> buckets, call.store.list_buckets());
    const std::string region = call.request.parameter("bucket-region");
    if (!region.empty() && region != call.region) buckets.clear();
    std::erase_if(buckets, [&](const store::BucketInfo& bucket) {
        return bucket.name <= after || !bucket.name.starts_with(prefix);
    });
    std::ranges::sort(buckets, {}, &store::BucketInfo::name);
    XmlWriter xml("ListAllMyBucketsResult");
    xml.open("Owner").text("ID", call.key_name).text("DisplayName", call.key_name).close();
    if (!prefix.empty()) xml.text("Prefix", prefix);
    if (buckets.size() > limit) {
        buckets.resize(limit);
        xml.text("ContinuationToken", buckets.back().name);
    }
    xml.open("Buckets");
    for (const store::BucketInfo& bucket : buckets) {
        xml.open("Bucket").text("Name", bucket.name);
        add_time(xml, "CreationDate", bucket.created_ns);
        xml.close();
    }
    return xml_reply(xml);
}

Result<Reply> create_bucket(Call& call) {
    if (!call.document.empty()) {
        LFS_ASSIGN(const XmlElement settings,
                   parse_xml(call.document, "CreateBucketConfiguration"));
        for (const XmlElement& setting : settings.children) {
            const bool is_empty_list = setting.name == "Tags" && setting.children.empty();
            if (setting.name != "LocationConstraint" && !is_empty_list)
                return error(Code::not_implemented, "only LocationConstraint is supported");
        }
    }
    // As in us-east-1, the owner may create a bucket again.
    const Status created = call.store.create_bucket(call.request.bucket);
    if (!created.is_ok() && store::fault_of(created) != store::Fault::bucket_owned) return created;
    Reply reply = empty_reply(200);
    reply.headers["Location"] = "/" + call.request.bucket;
    return reply;
}

Result<Reply> head_bucket(Call& call) {
    LFS_ASSIGN(const store::BucketInfo bucket, call.store.find_bucket(call.request.bucket));
    if (!bucket.may_list) return error(Code::access_denied, "the bucket is closed to this user");
    Reply reply = empty_reply(200);
    reply.headers["x-amz-bucket-region"] = call.region;
    return reply;
}

Result<Reply> delete_bucket(Call& call) {
    LFS_TRY(call.store.remove_bucket(call.request.bucket));
    return empty_reply(204);
}

Result<Reply> get_bucket_location(Call& call) {
    LFS_TRY(call.store.find_bucket(call.request.bucket));
    XmlWriter xml("LocationConstraint");
    return xml_reply(xml.content(call.region == "us-east-1" ? "" : call.region));
}

// An empty configuration means that versioning was never enabled.
Result<Reply> get_bucket_versioning(Call& call) {
    LFS_TRY(call.store.find_bucket(call.request.bucket));
    XmlWriter xml("VersioningConfiguration");
    return xml_reply(xml);
}

}  // namespace lumeofs::s3
