// SPDX-License-Identifier: Apache-2.0
// The XML of requests, parsed by Expat within the bounds of limits.h, and of replies.
// A document type is refused, so no entity is ever defined or fetched. Pure; thread-compatible.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "s3/protocol/error.h"

namespace lumeofs::s3 {

struct XmlElement {
    std::string name;  // without a namespace prefix
    std::string text;
    std::vector<XmlElement> children;
    // XML reads a literal CR or CRLF as a line feed, so `text` may differ from what was meant.
    bool has_literal_cr = false;

    const XmlElement* find(std::string_view child) const;  // or null
    std::string text_of(std::string_view child) const;     // or ""
};

Result<XmlElement> parse_xml(std::string_view document, std::string_view root_name);

inline constexpr std::string_view kXmlDeclaration = "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n";

// Element names must be literals. Values are arbitrary bytes, and always stay text.
class XmlWriter {
public:
    explicit XmlWriter(std::string_view root);

    XmlWriter& open(std::string_view name);
    XmlWriter& close();
    // Invalid UTF-8 and the characters that XML 1.0 forbids become U+FFFD.
    XmlWriter& content(std::string_view value);
    XmlWriter& text(std::string_view name, std::string_view value);
    // They stay, controls as references, as in S3's listings. A strict parser then fails, which
    // is better than a wrong name, and the client asks again with encoding-type=url.
    XmlWriter& exact_text(std::string_view name, std::string_view value);
    // Omits the element if XML cannot represent the value: for a name that the client has sent.
    XmlWriter& optional_text(std::string_view name, std::string_view value);
    XmlWriter& number(std::string_view name, uint64_t value);
    XmlWriter& flag(std::string_view name, bool value);
    std::string finish();  // closes all open elements

private:
    std::string document_;
    std::vector<std::string_view> open_;
};

}  // namespace lumeofs::s3
