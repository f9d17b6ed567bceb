// SPDX-License-Identifier: Apache-2.0
#include "http/access.h"

#include <doctest/doctest.h>

namespace lumeofs::http {

TEST_CASE("a URL is decoded once, and leads nowhere else") {
    const auto request = parse_request("HEAD", "/api/v1/files/a%2520b%3F?stat&x=%26");
    CHECK(request->method == "GET");
    CHECK(request->path == "/files/a%20b?");
    CHECK(request->arguments.compact() == R"({"stat":"true","x":"&"})");
    for (const char* bad : {"%", "%4", "%zz", "%-1", "a%00", "../a", "%2e%2e/a", "a%2F..", "./a"}) {
        CHECK(parse_request("GET", std::string("/api/v1/files/") + bad).code() == Errc::inval);
    }
    CHECK(parse_request("GET", "/api/v2/nodes").code() == Errc::noent);
}

TEST_CASE("other hosts may ask questions, and pages of other sites nothing") {
    const auto status = [](const char* method, const char* path, const Visitor& visitor) {
        return refusal({method, path}, visitor, {"ours"}).value_or(ApiAnswer()).status;
    };
    const Visitor far{"10.0.0.9", false, "OURS:9000", "", ""};
    CHECK(status("GET", "/nodes", far) == 200);
    CHECK(status("POST", "/gc/run", far) == 403);
    CHECK(status("GET", "/files/a", far) == 403);
    CHECK(status("GET", "/debug/link", far) == 403);
    CHECK(status("POST", "/gc/run", {"", true, "[::1]:9000", "", ""}) == 200);
    CHECK(status("GET", "/nodes", {"", true, "localhost.example", "", ""}) == 421);
    CHECK(status("POST", "/gc/run", {"", true, "localhost:9000", "http://localhost:80", ""}) ==
          403);
    CHECK(status("GET", "/files/a", {"", true, "localhost", "", "cross-site"}) == 403);
}

TEST_CASE("ranges") {
    CHECK(parse_range("bytes=2-4", 10) == ByteRange{2, 3});
    CHECK(parse_range("bytes=2-", 10) == ByteRange{2, 8});
    CHECK(parse_range("bytes=-30", 10) == ByteRange{0, 10});
    CHECK(parse_range("bytes=0-18446744073709551615", 10) == ByteRange{0, 10});
    CHECK(parse_range("bytes=10-", 10) == ByteRange{});
    for (const char* other : {"", "bytes=4-2", "bytes=1-2,4-5", "lines=1-2", "bytes=-"})
        CHECK(!parse_range(other, 10));
}

TEST_CASE("with keys a token decides, and other hosts need one, over TLS") {
    const auto status = [](const char* method, const char* path, Visitor visitor) {
        visitor.needs_key = true;
        return refusal({method, path}, visitor, {}).value_or(ApiAnswer()).status;
    };
    Visitor far{"10.0.0.9", false, "", "", ""};
    far.role = Role::admin;
    CHECK(status("GET", "/nodes", far) == 403);
    far.is_sealed = true;
    for (Role role : kRoles) {
        far.role = role;
        const bool is_admin = role == Role::admin;
        CHECK(status("GET", "/nodes", far) == (is_admin || role == Role::metrics ? 200 : 403));
        CHECK(status("POST", "/gc/run", far) == (is_admin ? 200 : 403));
        CHECK(status("GET", "/files/a", far) == (is_admin ? 200 : 403));
    }
    far.role.reset();
    CHECK(status("GET", "/nodes", far) == 401);
    Visitor near{"127.0.0.1", true, "", "", ""};
    CHECK(status("GET", "/nodes", near) == 200);
    CHECK(status("GET", "/trash", near) == 401);
    CHECK(status("GET", "/files/a", near) == 401);
    CHECK(status("POST", "/gc/run", near) == 401);
    near.is_trusted = true;
    CHECK(status("GET", "/trash", near) == 200);
    CHECK(status("POST", "/gc/run", near) == 200);
    CHECK(parse_request("POST", "/api/v1/login/check").code() == Errc::noent);
}

}  // namespace lumeofs::http
