// SPDX-License-Identifier: Apache-2.0
// The S3 protocol: published examples, limits, and seeded properties of the parsers.
#include <doctest/doctest.h>
#include <fmt/format.h>

#include "common/base/prng.h"
#include "s3/calls/completion.h"
#include "s3/cors.h"
#include "s3/protocol/body.h"
#include "s3/protocol/limits.h"
#include "tests/fuzz/s3_properties.h"
#include "tests/fuzz/s3_samples.h"

namespace lumeofs::s3 {
namespace {

// Amazon's published test vectors for Signature Version 4.
constexpr const char* kExampleSecret = "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY";
// Amazon's example of Signature Version 2, which expires at kVersion2Expiry.
constexpr int64_t kVersion2Expiry = 1'175'139'620;
const std::string kVersion2Head =
    "GET /photos/puppy.jpg?AWSAccessKeyId=AKIAIOSFODNN7EXAMPLE&Expires=1175139620"
    "&Signature=NpgCjnDzrM%2BWFzoENXmpNDUsSn8%3D\nHost:johnsmith.s3.test";
const std::string kChunkedBody =
    "10000;chunk-signature=b474d8862b1487a5145d686f57f013e54db672cee1c953b3010fb58501ef5aa2\r\n" +
    std::string(65'536, 'a') +
    "\r\n400;chunk-signature=1c1344b170168f8e65b41376b44b20fe354e373826ccbbe2c1d40a8cae51e5c7\r\n" +
    std::string(1'024, 'a') +
    "\r\n0;chunk-signature=2ca2aba2005185cf7159c6277faf83795951dd77a3a99e6e65d5c9f85863f992\r\n"
    "x-amz-checksum-crc32c:sOO8/Q==\r\nx-amz-trailer-signature:"
    "d81f82fc3505edab99d459891051a732e8730629a2e4a59689829ca17fe2e435\r\n\r\n";

template <typename T>
std::string outcome(const T& result) {
    return result.is_ok() ? "ok" : std::string(kind_of(code_of(to_status(result)).value()).name);
}

Result<std::string> receive(std::string_view head, std::string_view input, int64_t age = 0) {
    LFS_ASSIGN(const Request request, parse_head(head));
    LFS_ASSIGN(const Signature signature, parse_signature(request, kExampleTime + age));
    LFS_ASSIGN(const Signer signer, verify_signature(request, signature, kExampleSecret));
    LFS_ASSIGN(Body body, Body::open(request, signature.payload, signer, {}));
    std::string output;
    LFS_TRY(body.add(input, [&output](std::string_view data) {
        output += data;
        return Status();
    }));
    LFS_TRY(body.finish());
    return output;
}

std::string repeated(const std::string& text, size_t count) {
    std::string all;
    while (count-- > 0) all += text;
    return all;
}

std::string random_bytes(Prng& prng, size_t size) {
    std::string bytes(size, '\0');
    for (char& byte : bytes) byte = static_cast<char>(prng.next());
    return bytes;
}

TEST_CASE("a signature holds only for its time, and covers every x-amz header") {
    CHECK(outcome(receive(kPresignedHead, "", 86'399)) == "ok");
    CHECK(outcome(receive(kPresignedHead, "", 86'400)) == "AccessDenied");
    CHECK(outcome(receive(kPresignedHead, "", -901)) == "AccessDenied");
    CHECK(outcome(receive(kPresignedHead + "\nx-amz-copy-source:a/b", "")) == "AccessDenied");
    CHECK(outcome(receive(kChunkedHead, kChunkedBody, 900)) == "ok");
    for (const int age : {-901, 901})
        CHECK(outcome(receive(kChunkedHead, kChunkedBody, age)) == "RequestTimeTooSkewed");
}

TEST_CASE("no byte of a presigned URL or a signed chunk can change") {
    for (size_t at = 0; at < kPresignedHead.size(); ++at) {
        std::string head = kPresignedHead;
        head[at] ^= 1;
        CHECK_MESSAGE(!receive(head, ""), head);
    }
    CHECK(*receive(kChunkedHead, kChunkedBody) == std::string(66'560, 'a'));
    for (size_t at = 0; at < kChunkedBody.size() - 2; ++at) {
        if (kChunkedBody.compare(at, 3, "aaa") == 0) continue;
        CAPTURE(at);
        std::string body = kChunkedBody;
        CHECK(!receive(kChunkedHead, body.substr(0, at)));
        body[at] ^= 2;
        CHECK(!receive(kChunkedHead, body));
    }
}

TEST_CASE("the bucket is in the path or the host, and the key is decoded once") {
    const auto named = [](const char* head) {
        const Result<Request> request = parse_head(head);
        return request ? request->bucket + " " + request->key : outcome(request);
    };
    CHECK(named("GET /b/x+%252F/../y\nHost:s3.test") == "b x+%2F/../y");
    CHECK(named("GET /b/k\nHost:My.Bucket.S3.test:80") == "my.bucket b/k");
    CHECK(named("GET /b/k\nHost:others3.test") == "b k");
    CHECK(named("GET //k") == "InvalidBucketName");
    CHECK(named("GET /b/%2") == "InvalidURI");
    CHECK(named("GET /b?prefix=a&prefix=b") == "InvalidArgument");
}

TEST_CASE("CRCs have their check values, and those of parts join") {
    CHECK(to_hex(digest_of(Algorithm::crc32, "123456789")) == "cbf43926");
    CHECK(to_hex(digest_of(Algorithm::crc32c, "123456789")) == "e3069283");
    CHECK(to_hex(digest_of(Algorithm::crc64nvme, "123456789")) == "ae8b14860a799888");
    for (uint64_t seed = 0; seed < 90; ++seed) {
        CAPTURE(seed);
        Prng prng(seed);
        const ChecksumKind& kind = kChecksumKinds[seed % 3];
        Digest whole(kind.algorithm);
        std::vector<store::PartInfo> parts(prng.between(1, 5));
        for (store::PartInfo& part : parts) {
            const std::string data = random_bytes(prng, prng.below(uint64_t{1} << prng.below(14)));
            whole.add(data);
            part.size = data.size();
            part.headers = {{kind.header, to_base64(digest_of(kind.algorithm, data))}};
        }
        store::ObjectInfo object;
        object.headers = {{kChecksumAlgorithmHeader, kind.name},
                          {kChecksumTypeHeader, kFullObject}};
        REQUIRE(describe_completed({}, parts, parts, &object).is_ok());
        CHECK(field_value(object.headers, kind.header) == to_base64(whole.finish()));
    }
}

TEST_CASE("XML, part lists and headers are accepted up to their limits") {
    const auto parsed = [](const std::string& document) {
        return outcome(parse_xml(document, "a"));
    };
    const std::string part = "<Part><PartNumber>1</PartNumber><ETag>e</ETag></Part>";
    for (const size_t extra : {size_t{0}, size_t{1}}) {
        const std::string expected = extra == 0 ? "ok" : "MalformedXML";
        CHECK(parsed(repeated("<a>", kXmlDepthMax + extra) +
                     repeated("</a>", kXmlDepthMax + extra)) == expected);
        CHECK(parsed("<a>" + repeated("<b/>", kXmlElementsMax - 1 + extra) + "</a>") == expected);
        CHECK(outcome(parse_part_list(fmt::format("<{0}>{1}</{0}>",
                                                  "CompleteMultipartUpload",
                                                  repeated(part, store::kPartsMax + extra)))) ==
              expected);
        CHECK(parse_head("GET /" + repeated("\na:b", kHeadersMax + extra)).is_ok() == (extra == 0));
    }
    CHECK(parsed("<!DOCTYPE a [<!ENTITY e 'x'>]><a>&e;</a>") == "MalformedXML");
    CHECK(outcome(decode_chunks(std::string(kChunkLineBytesMax + 1, '0'), 7)) == "InvalidRequest");
}

TEST_CASE("a chunked body decodes the same in pieces of any size") {
    for (uint64_t seed = 0; seed < 200; ++seed) {
        CAPTURE(seed);
        Prng prng(seed);
        std::string data, encoded;
        while (prng.chance(4, 5)) {
            const std::string chunk = random_bytes(prng, prng.between(1, 600));
            data += chunk;
            encoded += fmt::format("{:x}\r\n{}\r\n", chunk.size(), chunk);
        }
        CHECK(*decode_chunks(encoded + "0\r\nt:v\r\n\r\n", prng.between(1, 99)) == data);
        CHECK(outcome(decode_chunks(encoded, 99)) == "IncompleteBody");
    }
}

TEST_CASE("a URL of Signature Version 2 holds only for its time, call and headers") {
    const auto sent = [](const std::string& from, const std::string& to, int64_t left = 1) {
        std::string head = kVersion2Head;
        head.replace(head.find(from), from.size(), to);
        return outcome(receive(head, "", kVersion2Expiry - left - kExampleTime));
    };
    CHECK(sent("", "") == "ok");
    CHECK(sent("", "", 0) == "AccessDenied");
    for (const auto& change : Fields{{"GET", "PUT"},
                                     {"puppy", "kitten"},
                                     {"john", "jane"},
                                     {"620", "621"},
                                     {"?", "?tagging&"},
                                     {"?", "?x-amz-acl=a&"},
                                     {"?", "?response-content-type=a&"},
                                     {"Host", "x-amz-copy-source:a/b\nHost"}})
        CHECK_MESSAGE(sent(change.first, change.second) == "SignatureDoesNotMatch", change.second);
}

TEST_CASE("Signature Version 2 covers the path as it is sent, unless that has two readings") {
    const auto sent =
        [](const std::string& signed_path, const std::string& path, const char* host) {
            const std::string mac =
                hmac(Algorithm::sha1, kExampleSecret, "GET\n\n\n2000000000\n" + signed_path);
            return outcome(receive(
                fmt::format("GET {}?AWSAccessKeyId=a&Expires=2000000000&Signature={}\nHost:{}",
                            path,
                            uri_encode(to_base64(mac), UriPart::query),
                            host),
                ""));
        };
    for (const std::string key : {"/a(1)", "/day=1/a,b", "/a%7Eb", "/%c3%b6", "/a%2Bb"}) {
        CAPTURE(key);
        CHECK(sent("/b" + key, "/b" + key, "s3.test") == "ok");
        CHECK(sent("/b" + key, key, "b.s3.test") == "ok");
        CHECK(sent("/b" + key, "/b" + key, "c.s3.test") == "SignatureDoesNotMatch");
    }
    CHECK(sent("/b/a%281%29", "/b/a(1)", "s3.test") == "ok");
    CHECK(sent("/b/a%20b", "/b/a%2520b", "s3.test") == "SignatureDoesNotMatch");
    CHECK(sent("/b/a+b", "/b/a+b", "s3.test") == "SignatureDoesNotMatch");
}

TEST_CASE("a form decodes the same in pieces of any size, up to its limit") {
    const std::string pieces[] = {"\r\n", "\r\n-", "\r\n--", "\r\n--b", "x--B", "\r", "data"};
    for (uint64_t seed = 0; seed < 300; ++seed) {
        CAPTURE(seed);
        Prng prng(seed);
        std::string data;
        while (prng.chance(9, 10)) data += pieces[prng.below(std::size(pieces))];
        const std::string form = form_part("name=\"Key\"", data) +
                                 form_part(R"(filename="C:\a\b;name=c"; name=file)", data) +
                                 form_part("name=key", "ignored") + "--B--\r\n";
        CHECK(*decode_form(form, prng.between(1, 40)) == Fields{{"key", data}, {"b;name=c", data}});
        CHECK(!decode_form(form.substr(0, prng.below(form.size() - 2)), 9));
    }
    const std::string large(kFormTextBytesMax, 'x'), file = form_part("name=file", large);
    const auto decoded = [](const std::string& parts) {
        return outcome(decode_form(parts + "--B--", 999));
    };
    CHECK(decoded(form_part("name=a", large.substr(200)) + file) == "ok");
    CHECK(decoded(form_part("name=a", large) + file) == "MaxPostPreDataLengthExceededError");
    CHECK(decoded(form_part("name=" + large, "") + file) == "MaxPostPreDataLengthExceededError");
    CHECK(decoded(file + file) == "InvalidArgument");
    CHECK(decoded(form_part("name=file", "a\r\n--Bb")) == "MalformedPOSTRequest");
}

TEST_CASE("a form needs a condition for each field, and meets them all") {
    const auto posted = [](const std::string& from, const std::string& to, const Fields& fields) {
        std::string policy = kPolicy;
        return outcome(post_form(policy.replace(policy.find(from), from.size(), to), fields));
    };
    const Fields::value_type key{"key", "u/k"};
    const Result<FormUpload> upload = post_form(kPolicy, {{"key", "u/${filename}"}});
    REQUIRE(upload.is_ok());
    CHECK(upload->request.path == "/b/u/f.png");
    CHECK(std::pair(upload->sizes.least, upload->sizes.most) ==
          std::pair<uint64_t, uint64_t>(1, 9));
    CHECK(posted("", "", {{"key", "v/k"}}) == "AccessDenied");
    CHECK(posted("", "", {key, {"acl", "public-read"}}) == "AccessDenied");
    CHECK(posted("01.000Z", "00Z", {key}) == "AccessDenied");
    CHECK(posted(R"("b")", R"("c")", {key}) == "AccessDenied");
    CHECK(posted(R"({"bucket": "b"},)", "", {key}) == "AccessDenied");
    CHECK(posted("1, 9", "-1, 9", {key}) == "InvalidPolicyDocument");
    CHECK(posted("starts-with", "ends-with", {key}) == "InvalidPolicyDocument");
    const std::string images = R"([["starts-with", "$Content-Type", "image/"],)";
    CHECK(posted("[", images, {key, {"content-type", "image/png"}}) == "ok");
    CHECK(posted("[", images, {key, {"content-type", "image/png,text/html"}}) == "AccessDenied");
    CHECK(posted("[", images, {key, {"content-type", "image/\r\na:b"}}) == "InvalidArgument");

    const std::string own = R"([{"tags[]": "a\r\n,b"},)";
    CHECK(posted("[", own, {key, {"tags[]", "a\r\n"}, {"tags[]", "b"}}) == "ok");
    CHECK(posted("[", own, {key, {"tags[]", "a\r\n"}}) == "AccessDenied");
    for (const char* name : {"key", "policy", "acl", "x-amz-meta-a"})
        CHECK_MESSAGE(posted("", "", {key, {name, "u/"}, {name, "u/"}}) == "InvalidArgument", name);

    CHECK(posted("9]]", "9],\n]", {key}) == "ok");
    CHECK(posted("u/", R"(\$\\$\v)", {{"key", "$\\$\v"}}) == "ok");
    CHECK(post_form("{\n\"a\" 1}", {key}).status().text().find("line 2, column 5") !=
          std::string::npos);
}

TEST_CASE("only a PDF leaves the sandbox, and only a player keeps its origin") {
    for (const char* type : {"application/pdf", "Application/PDF ; charset=binary"})
        CHECK_MESSAGE(sandbox_for(type).empty(), type);
    for (const char* type : {"video/webm", "Audio/WAV", "video/mp4; codecs=\"a, b\""})
        CHECK_MESSAGE(sandbox_for(type) == "sandbox allow-same-origin", type);
    for (const char* type : {"",
                             "text/html",
                             "image/svg+xml",
                             "application/pdf+xml",
                             "application/pdf,text/html",
                             "video/mp4;a=b, text/html",
                             "application/pdf;a=b,text/html"})
        CHECK_MESSAGE(sandbox_for(type) == "sandbox", type);
}

TEST_CASE("tags are accepted up to their limits") {
    CHECK(tag_header(*parse_tag_header("b=1+%2B&a")) == "a=&b=1%20%2B");
    for (const size_t extra : {size_t{0}, size_t{1}}) {
        const std::string expected = extra == 0 ? "ok" : "InvalidTag";
        std::string many;
        for (size_t i = 0; i < kTagsMax + extra; ++i) many += std::to_string(i) + "&";
        for (const std::string& text : {many,
                                        repeated("é", kTagKeyCharactersMax + extra),
                                        "a=" + repeated("é", kTagValueCharactersMax + extra)})
            CHECK(outcome(parse_tag_header(text)) == expected);
    }
    for (const char* text : {"a&a", "=b", "a=%ff", "a=%0a", "a=%"})
        CHECK(outcome(parse_tag_header(text)) == "InvalidTag");
}

TEST_CASE("an origin is allowed only by its whole pattern") {
    const auto allows = [](const char* pattern, const std::string& origin) {
        const Request request =
            *parse_head("OPTIONS /\naccess-control-request-method:PUT\norigin:" + origin);
        return Cors({parse_origin_pattern(pattern).value()}, request)
            .answer_preflight(request)
            .is_ok();
    };
    CHECK(allows("HTTPS://App.test:443/", "https://app.test"));
    CHECK(allows("https://*.app.test", "https://a.b.app.test"));
    CHECK(allows("*", "http://other.test:81"));
    for (const char* origin : {"http://app.test",
                               "https://app.test:1",
                               "https://app.test.other",
                               "https://myapp.test",
                               "null"}) {
        CHECK(!allows("https://app.test", origin));
        CHECK(!allows("https://*.app.test", origin));
    }
    for (const char* text : {"app.test", "https://", "https://app.test/path", "https://*app.test"})
        CHECK(!parse_origin_pattern(text));
}

TEST_CASE("only a named origin may send credentials") {
    const auto headers = [](const std::vector<std::string>& patterns) {
        http::Reply reply(200, "a/b", "");
        Cors(patterns, *parse_head("GET /\norigin:https://a.test")).add_headers(&reply);
        return reply.headers;
    };
    const char* name = "Access-Control-Allow-Credentials";
    CHECK(headers({"https://a.test", "*"})[name] == "true");
    CHECK(headers({"https://*.test"})[name] == "true");
    CHECK(!headers({"https://b.test", "*"}).contains(name));
    CHECK(!headers({"https://b.test"}).contains(name));
}

TEST_CASE("a credentials file has the secret that its writer means, or is refused") {
    const auto secret = [](const std::string& line) {
        const auto found = parse_credentials("# keys\nAWS_ACCESS_KEY_ID=id\n" + line + "\n");
        return found ? found->secret : "refused";
    };
    const std::string name = "AWS_SECRET_ACCESS_KEY";
    for (const char* rest :
         {"=a/+=#b", "='a/+=#b'", "=\"a/+=#b\" # c", " = a/+=#b\r", "=a/+=#b\t#c"})
        CHECK_MESSAGE(secret(name + rest) == "a/+=#b", rest);
    CHECK(secret("export " + name + "='$a \\b'") == "$a \\b");
    for (const char* rest : {"=",
                             "= # c",
                             "=a b",
                             "='a",
                             "='a'b",
                             "=$a",
                             "=\"a\\b\"",
                             "=a;",
                             "=a'b'",
                             "=a\nAWS_SECRET_ACCESS_KEY=b"})
        CHECK_MESSAGE(secret(name + rest) == "refused", rest);
    CHECK(!parse_credentials("AWS_ACCESS_KEY_ID=id\u00a0\n" + name + "=a"));
}

TEST_CASE("the parsers keep their properties on damaged requests") {
    const std::vector<std::string> samples = parser_samples();
    for (uint64_t seed = 0; seed < 7'000; ++seed) {
        CAPTURE(seed);
        Prng prng(seed);
        const std::string& sample = samples[seed % std::size(samples)];
        std::string input = sample;
        while (prng.chance(2, 3)) {
            const size_t at = prng.below(input.size() + 1), removed = prng.below(4);
            const std::string own = sample.substr(prng.below(sample.size()), removed + seed % 3);
            input.replace(at, removed, prng.chance(1, 2) ? own : random_bytes(prng, prng.below(3)));
        }
        check_parsers(input);
    }
}

}  // namespace
}  // namespace lumeofs::s3
