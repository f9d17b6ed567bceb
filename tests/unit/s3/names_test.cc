// SPDX-License-Identifier: Apache-2.0
// A name means the same object in a path, a query, a copy source and XML, however a client
// encodes it.
#include <doctest/doctest.h>
#include <fmt/format.h>

#include <cctype>

#include "common/base/prng.h"
#include "tests/fuzz/s3_properties.h"

namespace lumeofs::s3 {
namespace {

std::string random_key(Prng& prng, bool fits_xml) {
    static const std::vector<std::string> kTextPieces = {
        "a",  "+",    " ",        "%",           "%20", "%2B", "%2F", "?",     "?versionId=null",
        "#",  ";",    "&",        "=",           "/",   "..",  ".",   ",",     "\r",
        "\n", "\r\n", "\t",       "<",           ">",   "\\",  "]]>", "&amp;", "\"",
        "~",  "*",    "\xc3\xa9", "\xe2\x80\xa8"};
    static const std::vector<std::string> kBinaryPieces = {{'\0'}, "\x1b", "\xff", "\xef\xbf\xbf"};
    std::string key;
    do {
        const auto& pieces = fits_xml || prng.chance(7, 8) ? kTextPieces : kBinaryPieces;
        key += pieces[prng.below(pieces.size())];
    } while (prng.chance(3, 4));
    return key;
}

// Clients differ in the characters that they leave, in a space, and in the case of the digits.
std::string encoded_by_client(Prng& prng, std::string_view name, bool plus_is_space) {
    const std::string_view kept = prng.chance(1, 2) ? "-._~/" : "-._~*,;=";
    const bool uses_plus = plus_is_space && prng.chance(1, 2), uses_capitals = prng.chance(1, 2);
    std::string text;
    for (const char one : name) {
        const auto byte = static_cast<uint8_t>(one);
        if (std::isalnum(byte) != 0 || kept.find(one) != kept.npos) {
            text += one;
        } else if (one == ' ' && uses_plus) {
            text += '+';
        } else {
            text += uses_capitals ? fmt::format("%{:02X}", byte) : fmt::format("%{:02x}", byte);
        }
    }
    return text;
}

std::string source_key(std::string_view header) {
    const Result<ObjectName> source = parse_copy_source(header);
    return source ? source->key : "refused";
}

TEST_CASE("names: a path, a query and a copy source give the key that was encoded") {
    for (uint64_t seed = 0; seed < 3'000; ++seed) {
        CAPTURE(seed);
        Prng prng(seed);
        const std::string key = random_key(prng, false);
        const std::string path = encoded_by_client(prng, key, false);
        const std::string value = encoded_by_client(prng, key, true);
        const Result<Request> request =
            parse_head(fmt::format("PUT /b/{0}?marker={1}&x\nx-amz-copy-source:{2}b/{1}{3}",
                                   path,
                                   value,
                                   seed % 2 == 0 ? "/" : "",
                                   seed % 3 == 0 ? "?versionId=null" : ""));
        REQUIRE(request.is_ok());
        REQUIRE(request->key == key);
        REQUIRE(request->parameter("marker") == key);
        REQUIRE(source_key(request->header("x-amz-copy-source")) == key);
        // Clients decode the names of a listing in either way.
        for (const UriPart part : {UriPart::path, UriPart::query})
            REQUIRE(uri_decode(uri_encode(key, UriPart::path), part) == key);
    }
}

TEST_CASE("names: a copy source is never shortened or joined") {
    CHECK(source_key("b/a+b%2Bc") == "a b+c");
    CHECK(source_key("b/a#b;c&d") == "a#b;c&d");
    CHECK(source_key("b%2Fa%3F") == "a?");
    CHECK(source_key("b//a/../c") == "/a/../c");
    for (const char* header :
         {"b/a?", "b/a?&", "b/a?b", "b/a?versionId", "b/a?versionId=1", "b/a%", "//b/a", "b/"})
        CHECK_MESSAGE(source_key(header) == "refused", header);
    CHECK(!parse_head("PUT /b/k\nx-amz-copy-source:b/a\nX-Amz-Copy-Source:b/c"));
}

TEST_CASE("names: XML gives the key that was written, or marks it as doubtful") {
    for (uint64_t seed = 0; seed < 3'000; ++seed) {
        CAPTURE(seed);
        Prng prng(seed);
        const std::string key = random_key(prng, true);
        const bool escapes_cr = prng.chance(1, 2);
        std::string text;
        for (const char one : key) {
            const bool is_escaped =
                one == '<' || one == '>' || one == '&' || (one == '\r' && escapes_cr);
            text += is_escaped ? fmt::format("&#{};", int{one}) : std::string(1, one);
        }
        const bool is_cdata = !escapes_cr && key.find("]]>") == key.npos && prng.chance(1, 4);
        if (is_cdata) text = "<![CDATA[" + key + "]]>";
        const auto object = parse_xml("<Object>\r\n<Key>" + text + "</Key>\r\n</Object>", "Object");
        REQUIRE(object.is_ok());
        const XmlElement& parsed = *object->find("Key");
        REQUIRE(parsed.has_literal_cr == (parsed.text != key));
        REQUIRE(parsed.has_literal_cr == (!escapes_cr && key.find('\r') != key.npos));
    }
}

TEST_CASE("names: a reply has the exact key or none") {
    for (uint64_t seed = 0; seed < 3'000; ++seed) {
        CAPTURE(seed);
        Prng prng(seed);
        const bool fits_xml = seed % 2 == 0;
        const std::string key = random_key(prng, fits_xml);
        const auto reply = parse_xml(XmlWriter("R").optional_text("Key", key).finish(), "R");
        REQUIRE(reply.is_ok());
        if (fits_xml || reply->find("Key")) REQUIRE(reply->text_of("Key") == key);
        const auto listing = parse_xml(XmlWriter("R").exact_text("Key", key).finish(), "R");
        REQUIRE(listing.is_ok() == (reply->find("Key") != nullptr));
        if (listing) REQUIRE(listing->text_of("Key") == key);
    }
}

}  // namespace
}  // namespace lumeofs::s3
