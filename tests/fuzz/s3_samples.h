// SPDX-License-Identifier: Apache-2.0
// Valid inputs for each parser of s3_properties.h. The fuzzer and the seeded unit test damage them.
#pragma once

#include <string>
#include <vector>

namespace lumeofs::s3 {

// The two heads are Amazon's published test vectors for Signature Version 4.
inline const std::string kPresignedHead =
    "GET /test.txt?X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Date=20130524T000000Z"
    "&X-Amz-Credential=AKIAIOSFODNN7EXAMPLE%2F20130524%2Fus-east-1%2Fs3%2Faws4_request"
    "&X-Amz-Expires=86400&X-Amz-SignedHeaders=host"
    "&X-Amz-Signature=aeeed9bbccd4d02ee5c0109b86d86835f995330da4c265957d157751f604d404\n"
    "Host:examplebucket.s3.amazonaws.com";
inline const std::string kPolicy =
    R"({"expiration": "2013-05-24T00:00:01.000Z", "conditions": [{"bucket": "b"},)"
    R"( ["starts-with", "$key", "u/"], ["content-length-range", 1, 9]]})";
inline const std::string kChunkedHead =
    "PUT /examplebucket/chunkObject.txt\nHost:s3.amazonaws.com\nx-amz-date:20130524T000000Z\n"
    "x-amz-storage-class:REDUCED_REDUNDANCY\nContent-Encoding:aws-chunked\n"
    "x-amz-content-sha256:STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER\n"
    "x-amz-decoded-content-length:66560\nx-amz-trailer:x-amz-checksum-crc32c\n"
    "Authorization:AWS4-HMAC-SHA256 Credential=ID/20130524/us-east-1/s3/aws4_request,"
    "SignedHeaders=content-encoding;host;x-amz-content-sha256;x-amz-date;"
    "x-amz-decoded-content-length;x-amz-storage-class;x-amz-trailer,"
    "Signature=106e2a8a18243abcf37539882f36619c00e2dfc72633413f02d3b74544bfeb8e";

inline std::string form_part(const std::string& parameters, const std::string& content) {
    return "--B\r\nContent-Disposition: form-data; " + parameters + "\r\n\r\n" + content + "\r\n";
}

inline std::vector<std::string> parser_samples() {
    return {
        kPresignedHead,
        kChunkedHead,
        "GET /b/k?AWSAccessKeyId=a&Expires=1369353601&Signature=s&tagging&content-type=a",
        "PUT /b/k\nx-amz-tagging:a=b\ncontent-length:0\ncontent-md5:1B2M2Y8AsgTpgAmY7PhCfg==",
        ("OPTIONS /b/k\norigin:https://a.app.test\naccess-control-request-method:PUT\n"
         "access-control-request-headers:content-type"),
        "https://*.app.test:443/",
        kPolicy,
        form_part("name=key", "u/${filename}") + form_part("name=Content-Type", "a/b") +
            form_part("name=file; filename=f.png",
                      R"({"expiration": "2013-05-24T00:00:01Z", "conditions": [{"bucket": "b"},)"
                      R"(["starts-with", "$key", ""], ["starts-with", "$Content-Type", ""]]})") +
            "--B--",
        form_part("name=policy", "p") + form_part("name=signature", "s") +
            form_part("name=AWSAccessKeyId", "a") + form_part("name=\"file\"; filename=f", "d") +
            "--B--",
        form_part("name=policy", "p") + form_part("name=x-amz-algorithm", "AWS4-HMAC-SHA256") +
            form_part("name=x-amz-credential", "a/20130524/r/s3/aws4_request") +
            form_part("name=x-amz-signature", "s") + form_part("name=file", "d") + "--B--",
        "<Tagging><TagSet><Tag><Key>a</Key><Value>&#9;b</Value></Tag></TagSet></Tagging>",
        "a=b&c%20=%c3%a9",
        "AWS_ACCESS_KEY_ID='a'\nexport AWS_SECRET_ACCESS_KEY=\"b\" # c",
        "GET /b/k?response-expires=a%0Ab&x-amz-meta-a=%0d\nx-amz-meta-b:c",
        "<Delete><Object><Key>a&amp;\r\xc3\xa9]]&gt;</Key></Object></Delete>",
        "3\r\nabc\r\n1\r\n\n\r\n0\r\nt:v\r\n\r\n",
        "bytes=7-49",
        "bytes=-18446744073709551615",
        "/b/k%20?versionId=null"};
}

}  // namespace lumeofs::s3
