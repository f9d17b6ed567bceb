// SPDX-License-Identifier: Apache-2.0
#include "fuse/kernel/device.h"

#include <doctest/doctest.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <map>
#include <vector>

#include "common/base/prng.h"
#include "fuse/guard/request_journal.h"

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

Bytes request_of(uint32_t opcode, uint64_t unique, size_t size) {
    Bytes bytes(size);
    for (size_t at = 0; at < size; ++at) bytes[at] = static_cast<uint8_t>((at + unique) % 251);
    fuse_in_header header = {};
    header.len = static_cast<uint32_t>(size);
    header.opcode = opcode;
    header.unique = unique;
    std::memcpy(bytes.data(), &header, sizeof header);
    return bytes;
}

struct JournaledDevice : Device {
    void deliver(const Bytes& request) {
        Bytes got(4'096);
        REQUIRE(write(ends[1], request.data(), request.size()) == std::ssize(request));
        REQUIRE(journal.receive(ends[0], got) == std::ssize(request));
        CHECK(journal.receive(ends[0], got) == -1);
        got.resize(request.size());
        CHECK(got == request);
    }
    Result<std::vector<Bytes>> left() const { return RequestJournal::read(memory.bytes()); }

    SharedMemory memory = std::move(*SharedMemory::create("test", RequestJournal::kBytes));
    RequestJournal journal{std::move(*SharedMemory::map(OwnedFd::copy_of(memory.fd())))};
};

}  // namespace

TEST_CASE("FUSE_SYNCFS is requested only if it is offered and wanted") {
    constexpr uint32_t kBit = 1U << 12;
    const auto agrees = [](uint32_t minor, uint32_t offered, bool is_wanted) {
        InitRequest request;
        request.init.minor = minor;
        request.init.flags = FUSE_INIT_EXT;
        request.init.flags2 = offered;
        InitFlags first, successor;
        first.offered(request.header, sizeof request);
        fuse_init_out reply = {};
        first.add_to(&reply, sizeof reply, false, is_wanted);
        successor.offered(request.header, sizeof request);
        successor.agreed(bytes_of(reply));
        CHECK(successor.sends_syncfs() == first.sends_syncfs());
        CHECK((reply.flags2 == kBit) == first.sends_syncfs());
        return first.sends_syncfs();
    };
    CHECK(agrees(47, kBit, true));
    CHECK_FALSE(agrees(47, kBit, false));
    CHECK_FALSE(agrees(47, kBit >> 1, true));
    CHECK_FALSE(agrees(46, kBit, true));
}

TEST_CASE("the journal holds exactly the unanswered requests, oldest first") {
    JournaledDevice device;
    Prng random(1);
    std::map<uint64_t, Bytes> waiting;
    for (uint64_t unique = 1; unique < 300; ++unique) {
        Bytes request = request_of(FUSE_WRITE, unique, sizeof(fuse_in_header) + random.below(999));
        unique % 5 == 0 ? device.journal.add(request) : device.deliver(request);
        request.resize(std::min(request.size(), RequestJournal::kSlotBytes));
        waiting[unique] = request;
        for (const uint32_t opcode : {FUSE_FORGET, FUSE_BATCH_FORGET, FUSE_INTERRUPT})
            device.deliver(request_of(opcode, unique + 1'000, 48));
        const uint64_t answered = 1 + random.below(unique);
        device.journal.answered(answered);
        waiting.erase(answered);
        std::vector<Bytes> expected;
        expected.reserve(waiting.size());
        for (const auto& entry : waiting) expected.push_back(entry.second);
        REQUIRE(*device.left() == expected);
    }
}

TEST_CASE("a journal with large slots keeps long requests whole") {
    constexpr size_t kAll = RequestJournal::kBytes + RequestJournal::kLargeBytes;
    const SharedMemory memory = std::move(*SharedMemory::create("test", kAll));
    SharedMemory own = std::move(*SharedMemory::map(OwnedFd::copy_of(memory.fd())));
    const MutableView large = own.bytes().subspan(RequestJournal::kBytes);
    RequestJournal journal(std::move(own), large);
    Device device;
    Prng random(1);
    std::map<uint64_t, Bytes> waiting;
    for (uint64_t unique = 1; unique < 200; ++unique) {
        const Bytes request = request_of(FUSE_WRITE, unique, 40 + random.below(1 + unique * 50));
        Bytes got(16'384);
        REQUIRE(write(device.ends[1], request.data(), request.size()) == std::ssize(request));
        REQUIRE(journal.receive(device.ends[0], got) == std::ssize(request));
        got.resize(request.size());
        CHECK(got == request);
        waiting[unique] = request;
        const uint64_t answered = 1 + random.below(unique);
        journal.answered(answered);
        waiting.erase(answered);
        std::vector<Bytes> expected;
        expected.reserve(waiting.size());
        for (const auto& entry : waiting) expected.push_back(entry.second);
        const View all = memory.bytes();
        REQUIRE(*RequestJournal::read(all, all.subspan(RequestJournal::kBytes)) == expected);
    }
}

TEST_CASE("a full journal still passes requests on, but refuses a restart") {
    JournaledDevice device;
    for (uint64_t unique = 2; unique <= RequestJournal::kSlots; ++unique) {
        device.journal.add(request_of(FUSE_READ, 1, 80));
        device.journal.answered(1);
        device.journal.add(request_of(FUSE_READ, unique, 80));
    }
    CHECK(device.left()->size() == RequestJournal::kSlots - 1);
    device.deliver(request_of(FUSE_READ, 1, 80));
    CHECK(device.left().code() == Errc::corrupt);
}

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
