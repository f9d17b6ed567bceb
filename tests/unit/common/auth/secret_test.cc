// SPDX-License-Identifier: Apache-2.0
// The figures are those of Python's hmac and base64: a change of them locks every cluster out.
#include <doctest/doctest.h>
#include <fmt/format.h>
#include <fmt/ranges.h>

#include "common/auth/derive.h"
#include "common/auth/token.h"

namespace lumeofs::auth {
namespace {

const Secret kKey(Bytes(Secret::kBytes, 0xfb));
const Token kToken{Role::client, 17, 1, 0x0123456789abcdef, 5, kKey};
constexpr std::string_view kLine =
    "lfs1.client.17.1.782riWdFIwEFAAAAAAAAAA.-_v7-_v7-_v7-_v7-_v7-_v7-_v7-_v7-_v7-_v7-_s.FlLj4w";

std::string start_of(View bytes) { return fmt::format("{:02x}", fmt::join(bytes.first(8), "")); }

TEST_CASE("secrets are derived as they always were") {
    Hello caller;
    caller.login = {1, 17, SessionId{9}, 1'000};
    CHECK(start_of(metad_secret(kKey, NodeId{2}).bytes()) == "a66d6af649155dca");
    CHECK(start_of(credential_secret(kKey, Role::chunkd, NodeId{101}, 17).bytes()) ==
          "251ab4342bc091c0");
    CHECK(start_of(ticket_secret(kKey, caller).bytes()) == "1dc10600081559fa");
    Signer signer(kKey);
    for (int again = 0; again < 2; ++again)
        CHECK(start_of(signer.sign(as_view("abc"))) == "9b954d3a396919e9");
    CHECK(Secret::random() != Secret::random());
}

TEST_CASE("a signature holds only whole, and for its message") {
    Signer signer(kKey);
    const Signature good = signer.sign(as_view("abc"));
    CHECK(signer.has_signed(as_view("abc"), good));
    CHECK_FALSE(signer.has_signed(as_view("abd"), good));
    for (size_t i = 0; i < good.size(); ++i) {
        Signature changed = good;
        changed[i] ^= 1;
        CHECK_FALSE(signer.has_signed(as_view("abc"), changed));
        CHECK_FALSE(signer.has_signed(as_view("abc"), View(good).first(i)));
    }
}

TEST_CASE("a token has one spelling") {
    CHECK(token_line(kToken) == kLine);
    CHECK((*parse_token(" " + std::string(kLine) + "\r\n") == kToken));
    for (Role role : kRoles) {
        const Token token{role, UINT64_MAX, UINT16_MAX, 0, UINT64_MAX, Secret::random()};
        CHECK((*parse_token(token_line(token)) == token));
    }
}

TEST_CASE("a token that is cut or mistyped is refused, and not shown") {
    for (size_t i = 0; i < kLine.size(); ++i) {
        std::string changed(kLine);
        changed[i] = changed[i] == '7' ? '8' : '7';
        for (const std::string& line : {changed, std::string(kLine.substr(0, i))}) {
            const Status status = parse_token(line).status();
            CHECK(status.code() == Errc::config);
            CHECK(status.text().find("-_v7") == std::string::npos);
        }
    }
    CHECK(parse_token("{}").status().text() ==
          "invalid key: a key is one line that begins with lfs1.");
    CHECK(parse_token(std::string(kLine) + "\n" + std::string(kLine)).status().text() ==
          "the key is truncated or mistyped: copy the whole line again");
    // Their checks fit.
    for (const char* line :
         {"lfs1.king.1.1.782riWdFIwEFAAAAAAAAAA.-_v7-_v7-_v7-_v7-_v7-_v7-_v7-_v7-_v7-_v7-_s.9dCmzq",
          "lfs1.admin.1.0.782riWdFIwEFAAAAAAAAAA.-_v7-_v7-_v7-_v7-_v7-_v7-_v7-_v7-_v7-_v7-_s."
          "WfLR3p",
          "lfs1.admin.1.65537.782riWdFIwEFAAAAAAAAAA.-_v7-_v7-_v7-_v7-_v7-_v7-_v7-_v7-_v7-_v7-_s."
          "ZKXz4R",
          "lfs1.admin.1.1.782riWdFIwEFAAAAAAAAAA.short.2Yk1Q8"}) {
        CHECK(parse_token(line).status().text() ==
              "this release does not support this type of key");
    }
}

}  // namespace
}  // namespace lumeofs::auth
