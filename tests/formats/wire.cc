// SPDX-License-Identifier: Apache-2.0
// Samples of what begins a connection and each frame. The bodies of frames are messages: their
// fields are in the list of numbers.
// Pure.
#include "common/wire/frame.h"
#include "tests/formats/formats.h"

namespace lumeofs::formats {
namespace {

Bytes bytes_of(const auto& range) { return Bytes(range.begin(), range.end()); }

Files write() {
    Hello hello;
    hello.role = Role::chunkd;
    hello.node = NodeId{101};
    hello.incarnation = Incarnation{7};
    hello.cluster_id_high = 0x1122334455667788;
    hello.cluster_id_low = 0x99AABBCCDDEEFF00;
    hello.features = 5;
    Frame frame;
    frame.kind = FrameKind::reply;
    frame.method = 41;
    frame.status = static_cast<uint16_t>(Errc::stale_epoch);
    frame.request_id = 0x0102030405060708;
    frame.deadline_ms = kReplyBodyIsText;
    frame.body = bytes_of(std::string("old"));
    frame.payload = Buffer::copy_of(frame.body);
    Bytes whole = bytes_of(encode_frame_header(frame));
    whole.insert(whole.end(), frame.body.begin(), frame.body.end());
    return {{"frame", whole}, {"hello", bytes_of(encode_hello(hello, Errc::config))}};
}

// Written again by the present code, what was read is the sample as it is written now.
void read(const Files& fixture) {
    auto hello = decode_hello(fixture.at("hello"));
    REQUIRE(hello.is_ok());
    CHECK(check_hello(Hello(), hello->hello).is_ok());
    hello->hello.protocol_revision = kProtocolRevision;
    CHECK(bytes_of(encode_hello(hello->hello, hello->refusal)) == write()["hello"]);

    const View whole = fixture.at("frame");
    auto header = decode_frame_header(whole);
    REQUIRE(header.is_ok());
    const View body = whole.subspan(kFrameHeaderBytes);
    CHECK(check_frame_body(*header, body).is_ok());
    header->frame.body = bytes_of(body);
    header->frame.payload = Buffer::allocate(header->payload_bytes);
    const Bytes again = bytes_of(encode_frame_header(header->frame));
    CHECK(again == bytes_of(View(write()["frame"]).first(kFrameHeaderBytes)));
}

}  // namespace

const Format kWire = {
    "wire", kProtocolRevision, "kProtocolRevision (common/env/transport.h)", write, read};

}  // namespace lumeofs::formats
