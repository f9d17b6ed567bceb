// SPDX-License-Identifier: Apache-2.0
#include "s3/protocol/xml.h"

#include <expat.h>
#include <fmt/format.h>

#include <algorithm>
#include <memory>

#include "common/base/text.h"
#include "s3/protocol/limits.h"

namespace lumeofs::s3 {
namespace {

// Expat may call a handler even after it was stopped.
struct TreeBuilder {
    XML_Parser parser;
    std::string_view document;
    std::vector<XmlElement> open = {XmlElement()};  // the first stands for the document
    size_t elements = 0;
    std::string refusal = {};

    void refuse(std::string cause) {
        refusal = std::move(cause);
        XML_StopParser(parser, XML_FALSE);
    }
    void start(std::string_view name) {
        if (open.size() > kXmlDepthMax || ++elements > kXmlElementsMax)
            return refuse(
                fmt::format("more than {} levels or {} elements", kXmlDepthMax, kXmlElementsMax));
        open.emplace_back().name = name.substr(name.find(':') + 1);
    }
    // Expat reports each line end on its own.
    void add_text(std::string_view text) {
        open.back().text += text;
        if (text != "\n") return;
            // Debian 12's Expat lacks the 64-bit successors, and a document is far below 2 GiB.
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wdeprecated-declarations"
        const std::string_view source =
            document.substr(static_cast<size_t>(XML_GetCurrentByteIndex(parser)),
                            static_cast<size_t>(XML_GetCurrentByteCount(parser)));
#pragma GCC diagnostic pop
        open.back().has_literal_cr |= source.find('\r') != source.npos;
    }
    void end() {
        if (!refusal.empty()) return;
        open[open.size() - 2].children.push_back(std::move(open.back()));
        open.pop_back();
    }
};

TreeBuilder& builder_of(void* data) { return *static_cast<TreeBuilder*>(data); }

void append_escaped(std::string_view value, bool is_exact, std::string* out) {
    constexpr std::string_view kReplacement = "\xef\xbf\xbd";
    while (!value.empty()) {
        const auto first = static_cast<uint8_t>(value[0]);
        const size_t length = first < 0x80 ? 1 : utf8_length(value);
        const std::string_view one = value.substr(0, std::max<size_t>(length, 1));
        value.remove_prefix(one.size());
        const bool is_forbidden = first < ' ' ? first != '\t' && first != '\n' && first != '\r'
                                              : one == "\xef\xbf\xbe" || one == "\xef\xbf\xbf";
        if ((length == 0 || is_forbidden) && !is_exact) {
            *out += kReplacement;
        } else if (first < ' ') {
            *out += fmt::format("&#x{:x};", first);
        } else {
            *out += first == '<' ? "&lt;" : first == '>' ? "&gt;" : first == '&' ? "&amp;" : one;
        }
    }
}

}  // namespace

const XmlElement* XmlElement::find(std::string_view child) const {
    const auto found = std::ranges::find(children, child, &XmlElement::name);
    return found == children.end() ? nullptr : &*found;
}

std::string XmlElement::text_of(std::string_view child) const {
    const XmlElement* found = find(child);
    return found ? found->text : "";
}

Result<XmlElement> parse_xml(std::string_view document, std::string_view root_name) {
    if (document.size() > kXmlBytesMax)
        return error(Code::max_message_length_exceeded, "the XML document is too large");
    const std::unique_ptr<XML_ParserStruct, void (*)(XML_Parser)> owner(XML_ParserCreate(nullptr),
                                                                        XML_ParserFree);
    if (!owner) return Errc::nomem;
    TreeBuilder tree{owner.get(), document};
    XML_SetUserData(tree.parser, &tree);
    XML_SetElementHandler(
        tree.parser,
        [](void* data, const char* name, const char**) { builder_of(data).start(name); },
        [](void* data, const char*) { builder_of(data).end(); });
    XML_SetCharacterDataHandler(tree.parser, [](void* data, const char* text, int size) {
        builder_of(data).add_text({text, static_cast<size_t>(size)});
    });
    XML_SetStartDoctypeDeclHandler(tree.parser,
                                   [](void* data, const char*, const char*, const char*, int) {
                                       builder_of(data).refuse("a document type is not allowed");
                                   });
    const auto size = static_cast<int>(document.size());
    if (XML_Parse(tree.parser, document.data(), size, XML_TRUE) != XML_STATUS_OK) {
        if (tree.refusal.empty()) tree.refusal = XML_ErrorString(XML_GetErrorCode(tree.parser));
        return error(Code::malformed_xml, "invalid XML: " + tree.refusal);
    }
    if (!tree.open[0].find(root_name))
        return error(Code::malformed_xml, fmt::format("the root element must be {}", root_name));
    return std::move(tree.open[0].children[0]);
}

XmlWriter::XmlWriter(std::string_view root) : open_{root} {
    // Clients recognise these two only without a namespace.
    const char* space = root == "Error" || root == "PostResponse"
                            ? ""
                            : " xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\"";
    document_ = fmt::format("{}<{}{}>", kXmlDeclaration, root, space);
}

XmlWriter& XmlWriter::open(std::string_view name) {
    open_.push_back(name);
    document_.append("<").append(name).append(">");
    return *this;
}

XmlWriter& XmlWriter::close() {
    document_.append("</").append(open_.back()).append(">");
    open_.pop_back();
    return *this;
}

XmlWriter& XmlWriter::content(std::string_view value) {
    append_escaped(value, false, &document_);
    return *this;
}

XmlWriter& XmlWriter::text(std::string_view name, std::string_view value) {
    return open(name).content(value).close();
}

XmlWriter& XmlWriter::exact_text(std::string_view name, std::string_view value) {
    open(name);
    append_escaped(value, true, &document_);
    return close();
}

XmlWriter& XmlWriter::optional_text(std::string_view name, std::string_view value) {
    std::string exact, replaced;
    append_escaped(value, true, &exact);
    append_escaped(value, false, &replaced);
    return exact == replaced ? text(name, value) : *this;
}

XmlWriter& XmlWriter::number(std::string_view name, uint64_t value) {
    return text(name, std::to_string(value));
}

XmlWriter& XmlWriter::flag(std::string_view name, bool value) {
    return text(name, value ? "true" : "false");
}

std::string XmlWriter::finish() {
    while (!open_.empty()) close();
    return std::move(document_);
}

}  // namespace lumeofs::s3
