// SPDX-License-Identifier: Apache-2.0
#include "s3/protocol/tags.h"

#include <fmt/format.h>

#include "common/base/text.h"
#include "s3/protocol/encoding.h"
#include "s3/protocol/limits.h"
#include "s3/protocol/xml.h"

namespace lumeofs::s3 {
namespace {

bool is_tag_text(std::string_view text, size_t characters_max) {
    for (size_t count = 0; !text.empty(); ++count) {
        const size_t length = utf8_length(text);
        if (length == 0 || static_cast<uint8_t>(text[0]) < ' ' || count == characters_max)
            return false;
        text.remove_prefix(length);
    }
    return true;
}

Status add_tag(const std::string& key, const std::string& value, Tags* tags) {
    if (key.empty() || !is_tag_text(key, kTagKeyCharactersMax) ||
        !is_tag_text(value, kTagValueCharactersMax)) {
        return error(Code::invalid_tag,
                     fmt::format("a tag has a key of 1 to {} and a value of up to {} characters, "
                                 "in UTF-8 without control characters",
                                 kTagKeyCharactersMax,
                                 kTagValueCharactersMax));
    }
    if (!tags->emplace(key, value).second)
        return error(Code::invalid_tag, "the tag " + excerpt(key) + " is repeated");
    if (tags->size() <= kTagsMax) return {};
    return error(Code::invalid_tag, fmt::format("an object has at most {} tags", kTagsMax));
}

}  // namespace

Result<Tags> parse_tag_header(std::string_view text) {
    Tags tags;
    for (const std::string_view item : split(text, '&')) {
        const auto key = uri_decode(cut(item, '=').first, UriPart::query);
        const auto value = uri_decode(cut(item, '=').second, UriPart::query);
        if (!key || !value)
            return error(Code::invalid_tag, "invalid percent-encoding in " + excerpt(item));
        if (!item.empty()) LFS_TRY(add_tag(*key, *value, &tags));
    }
    return tags;
}

Result<Tags> parse_tag_document(std::string_view xml) {
    LFS_ASSIGN(const XmlElement document, parse_xml(xml, "Tagging"));
    const XmlElement* set = document.find("TagSet");
    if (set == nullptr || document.children.size() != 1)
        return error(Code::malformed_xml, "expected one TagSet");
    Tags tags;
    for (const XmlElement& tag : set->children) {
        if (tag.name != "Tag" || !tag.find("Key") || !tag.find("Value"))
            return error(Code::malformed_xml, "each Tag needs a Key and a Value");
        LFS_TRY(add_tag(tag.text_of("Key"), tag.text_of("Value"), &tags));
    }
    return tags;
}

std::string tag_header(const Tags& tags) {
    std::string text;
    for (const auto& [key, value] : tags) {
        text.append(text.empty() ? "" : "&").append(uri_encode(key, UriPart::query));
        text.append("=").append(uri_encode(value, UriPart::query));
    }
    return text;
}

}  // namespace lumeofs::s3
