// SPDX-License-Identifier: Apache-2.0
#include "common/base/text.h"

#include <doctest/doctest.h>

#include "common/base/prng.h"

using namespace lumeofs;

TEST_CASE("names are escaped for terminals and quoted for shells") {
    CHECK(escape_controls("Büro-日本") == "Büro-日本");
    CHECK(escape_controls("\x1b[m\n\xc2\x9b\xe9") == R"(\x1b[m\x0a\xc2\x9b\xe9)");
    CHECK(escape_controls("\xed\xa0\x80\xc0\xaf") == R"(\xed\xa0\x80\xc0\xaf)");
    CHECK(escape_controls("\t\xe9", InvalidUtf8::keep) == "\\x09\xe9");
    CHECK(excerpt("日本日本", 8) == "日...");
    CHECK(shell_word("/a/b.txt") == "/a/b.txt");
    CHECK(shell_word("it's $(x)") == R"('it'\''s $(x)')");
    CHECK(shell_word("'\\\xe9") == R"($'\x27\\\xe9')");
}

TEST_CASE("any bytes map to valid UTF-8 and back") {
    CHECK(bytes_to_unicode("é\xe9") == "é\U0010FEE9");
    const char* const pieces[] = {
        "a", "é", "\U0010FEE9", "\xf4\x8f", "\xba", "\xbb", "\x80", "\xff"};
    Prng random(1);
    for (int round = 0; round < 2'000; ++round) {
        std::string name;
        while (!random.chance(1, 8)) name += pieces[random.below(std::size(pieces))];
        const std::string text = bytes_to_unicode(name);
        REQUIRE(escape_controls(text) == text);
        REQUIRE(unicode_to_bytes(text) == name);
    }
}
