// SPDX-License-Identifier: Apache-2.0
// The calls on the tags of an object.
#include "s3/calls/routes.h"

namespace lumeofs::s3 {

Result<Reply> get_object_tagging(Call& call) {
    LFS_ASSIGN(const store::ObjectInfo object,
               call.store.head(call.request.bucket, call.request.key));
    XmlWriter xml("Tagging");
    xml.open("TagSet");
    for (const auto& [key, value] : stored_tags(object.headers))
        xml.open("Tag").text("Key", key).text("Value", value).close();
    return xml_reply(xml);
}

Result<Reply> put_object_tagging(Call& call) {
    LFS_ASSIGN(const Tags tags, parse_tag_document(call.document));
    LFS_TRY(call.store.set_tags(call.request.bucket, call.request.key, tag_header(tags)));
    return empty_reply(200);
}

Result<Reply> delete_object_tagging(Call& call) {
    LFS_TRY(call.store.set_tags(call.request.bucket, call.request.key, ""));
    return empty_reply(204);
}

}  // namespace lumeofs::s3
