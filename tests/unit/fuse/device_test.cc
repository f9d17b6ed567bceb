// SPDX-License-Identifier: Apache-2.0
#include "fuse/kernel/device.h"

#include <doctest/doctest.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <vector>

namespace lumeofs::fusefs {
namespace {

// The kernel's end and ours of something like /dev/fuse: whole messages.
struct Device {
    Device() { REQUIRE(socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_NONBLOCK, 0, ends) == 0); }
    ~Device() {
        close(ends[0]);
        close(ends[1]);
    }
    ssize_t send(uint64_t unique, int parts) {
        fuse_out_header header = {};
        header.unique = unique;
        header.len = static_cast<uint32_t>(sizeof header + static_cast<size_t>(parts));
        char byte = 'x';
        std::vector<iovec> all(static_cast<size_t>(parts) + 1, iovec{&byte, 1});
        all[0] = {&header, sizeof header};
        return send_reply(ends[0], all.data(), parts + 1);
    }
    // The length of the answer that the kernel has got, or -1.
    ssize_t received(fuse_out_header* header) { return read(ends[1], header, sizeof *header); }

    int ends[2];
};

struct InitRequest {
    fuse_in_header header = {};
    fuse_init_in init = {};
};

}  // namespace

TEST_CASE("a reply that the kernel does not take ends the request with an error") {
    Device device;
    fuse_out_header got = {};
    CHECK(device.send(7, 3) == static_cast<ssize_t>(sizeof got) + 3);
    CHECK(device.received(&got) == sizeof got);
    CHECK(got.error == 0);
    errno = 0;
    CHECK(device.send(8, 2'000) == -1);  // more than writev(2) takes
    CHECK(errno == EINVAL);              // libfuse looks at it
    REQUIRE(device.received(&got) == sizeof got);
    CHECK(got.unique == 8);
    CHECK(got.error == -EIO);
    CHECK(got.len == sizeof got);
    CHECK(device.send(0, 2'000) == -1);  // a notification: nobody waits
    CHECK(device.received(&got) == -1);
}

TEST_CASE("files opened with direct_io can be mapped if the kernel offers it") {
    InitRequest request;
    fuse_init_out reply = {};
    InitFlags flags;
    request.init.flags2 = 1u << 4;  // means nothing without INIT_EXT
    flags.offered(request.header, sizeof request);
    flags.add_to(&reply, sizeof reply);
    CHECK(!flags.maps_direct());
    CHECK(reply.flags == FUSE_HANDLE_KILLPRIV_V2);
    request.init.flags = FUSE_INIT_EXT;
    flags.offered(request.header, sizeof request);
    flags.add_to(&reply, sizeof reply);
    CHECK(flags.maps_direct());
    CHECK(reply.flags == (FUSE_HANDLE_KILLPRIV_V2 | FUSE_INIT_EXT));
    CHECK(reply.flags2 == 1u << 4);
}

}  // namespace lumeofs::fusefs
