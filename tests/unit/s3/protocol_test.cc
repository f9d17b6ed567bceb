// SPDX-License-Identifier: Apache-2.0
// The S3 protocol: published examples, limits, and seeded properties of the parsers.
#include <doctest/doctest.h>
#include <fmt/format.h>

#include "common/base/prng.h"
#include "s3/calls/completion.h"
#include "s3/protocol/body.h"
#include "s3/protocol/limits.h"
#include "tests/fuzz/s3_properties.h"

namespace lumeofs::s3 {
namespace {

// Amazon's published test vectors for Signature Version 4.
constexpr const char* kExampleSecret = "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY";
const std::string kPresignedHead =
    "GET /test.txt?X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Date=20130524T000000Z"
    "&X-Amz-Credential=AKIAIOSFODNN7EXAMPLE%2F20130524%2Fus-east-1%2Fs3%2Faws4_request"
    "&X-Amz-Expires=86400&X-Amz-SignedHeaders=host"
    "&X-Amz-Signature=aeeed9bbccd4d02ee5c0109b86d86835f995330da4c265957d157751f604d404\n"
    "Host:examplebucket.s3.amazonaws.com";
const std::string kChunkedHead =
    "PUT /examplebucket/chunkObject.txt\nHost:s3.amazonaws.com\nx-amz-date:20130524T000000Z\n"
    "x-amz-storage-class:REDUCED_REDUNDANCY\nContent-Encoding:aws-chunked\n"
    "x-amz-content-sha256:STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER\n"
    "x-amz-decoded-content-length:66560\nx-amz-trailer:x-amz-checksum-crc32c\n"
    "Authorization:AWS4-HMAC-SHA256 Credential=ID/20130524/us-east-1/s3/aws4_request,"
    "SignedHeaders=content-encoding;host;x-amz-content-sha256;x-amz-date;"
    "x-amz-decoded-content-length;x-amz-storage-class;x-amz-trailer,"
    "Signature=106e2a8a18243abcf37539882f36619c00e2dfc72633413f02d3b74544bfeb8e";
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

TEST_CASE("the parsers keep their properties on damaged requests") {
    const std::string samples[] = {
        kPresignedHead,
        kChunkedHead,
        "GET /b/k?response-expires=a%0Ab&x-amz-meta-a=%0d\nx-amz-meta-b:c",
        "<Delete><Object><Key>a&amp;\r\xc3\xa9]]&gt;</Key></Object></Delete>",
        "3\r\nabc\r\n1\r\n\n\r\n0\r\nt:v\r\n\r\n",
        "bytes=7-49",
        "bytes=-18446744073709551615",
        "/b/k%20?versionId=null"};
    for (uint64_t seed = 0; seed < 4'000; ++seed) {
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
