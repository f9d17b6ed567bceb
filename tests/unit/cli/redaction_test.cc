// SPDX-License-Identifier: Apache-2.0
#include "cli/redaction.h"

#include <doctest/doctest.h>

#include "common/base/prng.h"

namespace lumeofs::cli {

TEST_CASE("redaction: secrets are removed, and the text around them stays") {
    Redactor redactor;
    CHECK(redactor.redact("join lfs1.admin.1.1.ab.c-d_e.f@h1:9100 failed") ==
          "join lfs1.[redacted]@h1:9100 failed");
    CHECK(redactor.redact(R"({"h":"Bearer abc=="})") == R"({"h":"Bearer [redacted]"})");
    CHECK(redactor.redact("a key begins with lfs1.\n") == "a key begins with lfs1.\n");
    const std::string begin = "-----BEGIN EC PRIVATE KEY-----",
                      end = "-----END EC PRIVATE KEY-----";
    CHECK(redactor.redact("a" + begin + "\nxx\n" + end + "b") ==
          "a" + begin + "[redacted]" + end + "b");
    CHECK(redactor.redact("a" + begin + "\nxx") == "a" + begin + "[redacted]");
    CHECK(redactor.redact("xx\n" + end + "b") == "[redacted]" + end + "b");
    redactor.learn("lfs1.admin.1.1.cluster.0123456789abcdefg.check\n");
    redactor.learn(begin + "\r\nABCDEFGHIJKLMNOPQ\r\n" + end);
    CHECK(redactor.redact("x0123456789abcdefg, ABCDEFGHIJKLMNOPQ, cluster") ==
          "x[redacted], [redacted], cluster");
}

TEST_CASE("redaction: no surrounding text lets a secret through") {
    const char* pieces[] = {"lfs1.client.1.1.c.SECRET.x",
                            "lfs1.",
                            "lfs",
                            "Bearer ",
                            "\n",
                            " ",
                            "-----",
                            "-----END ",
                            "PRIVATE KEY-----",
                            "-----BEGIN PRIVATE KEY-----\nSECRET\n",
                            "-----END PRIVATE KEY-----",
                            "\xff"};
    for (uint64_t seed = 0; seed < 2'000; ++seed) {
        CAPTURE(seed);
        Prng random(seed);
        std::string text;
        for (int i = 0; i < 8; ++i) text += pieces[random.below(std::size(pieces))];
        REQUIRE(Redactor().redact(text).find("SECRET") == std::string::npos);
    }
}

}  // namespace lumeofs::cli
