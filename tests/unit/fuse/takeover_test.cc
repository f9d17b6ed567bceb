// SPDX-License-Identifier: Apache-2.0
// The parts that let one lumeofs-fuse process continue the mount of another.
#include <doctest/doctest.h>
#include <fcntl.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <csignal>
#include <cstring>
#include <fstream>
#include <string>
#include <thread>

#include "common/admin/figures.h"
#include "common/base/prng.h"
#include "fuse/guard/client_process.h"
#include "fuse/guard/device_gate.h"
#include "fuse/kernel/device.h"
#include "fuse/kernel/mount_options.h"

namespace lumeofs::fusefs {
namespace {

constexpr uint64_t kResentBit = uint64_t{1} << 63;

template <typename Arguments>
struct RawRequest {
    fuse_in_header header = {};
    Arguments arguments = {};
    char text[32] = {};

    RawFacts read(uint32_t opcode, uint64_t unique, const InitFlags& flags = {}) {
        header.len = sizeof *this;
        header.opcode = opcode;
        header.unique = unique;
        return read_raw(header, sizeof *this, flags);
    }
};

InitFlags offering(uint32_t flags, uint32_t flags2) {
    RawRequest<fuse_init_in> init;
    init.arguments.flags = flags | FUSE_INIT_EXT;
    init.arguments.flags2 = flags2;
    InitFlags offered;
    offered.offered(init.header, sizeof init);
    return offered;
}

}  // namespace

TEST_CASE("the temporary file of overlayfs is created without a name") {
    constexpr uint32_t kTmpfile = 51;
    RawRequest<fuse_create_in> request;
    request.arguments.flags = O_WRONLY;
    request.read(kTmpfile, 2);
    CHECK(request.header.opcode == FUSE_CREATE);
    CHECK(request.arguments.flags == (O_WRONLY | O_TMPFILE));
}

TEST_CASE("a resent change keeps its name in the journal, and a query needs none") {
    RawRequest<fuse_open_in> request;
    for (const uint32_t opcode :
         {FUSE_WRITE, FUSE_MKDIR, FUSE_RENAME2, FUSE_SETATTR, FUSE_UNLINK}) {
        const RawFacts first = request.read(opcode, 2),
                       again = request.read(opcode, 2 | kResentBit);
        CHECK((first.runs_once && first.id == 2 && !first.is_resent));
        CHECK((again.runs_once && again.id == 2 && again.is_resent));
    }
    for (const uint32_t opcode : {FUSE_READ, FUSE_LOOKUP, FUSE_OPEN, FUSE_FSYNC, FUSE_SETLKW}) {
        const RawFacts query = request.read(opcode, 2 | kResentBit);
        CHECK((!query.runs_once && query.id == 0));
    }
    request.arguments.flags = O_WRONLY | O_TRUNC;
    CHECK(request.read(FUSE_OPEN, 2 | kResentBit).id == 2);
}

TEST_CASE("the acceptance of a loss is a change, and a barrier is not") {
    RawRequest<fuse_getxattr_in> request;
    std::strcpy(request.text, kAcceptLossAttribute);
    const RawFacts acceptance = request.read(FUSE_GETXATTR, 2 | kResentBit);
    CHECK((acceptance.runs_once && acceptance.id == 0 && acceptance.has_author));
    std::strcpy(request.text, kSyncAttribute);
    const RawFacts barrier = request.read(FUSE_GETXATTR, 2 | kResentBit);
    CHECK((!barrier.runs_once && barrier.has_author));
    std::strcpy(request.text, kStatsAttribute);
    CHECK_FALSE(request.read(FUSE_GETXATTR, 2).has_author);
}

TEST_CASE("only a request that can lose changes, or be fenced, looks for its author") {
    RawRequest<fuse_open_in> request;
    for (const uint32_t opcode : {FUSE_CREATE, FUSE_UNLINK, FUSE_SETATTR, FUSE_FSYNCDIR})
        CHECK(request.read(opcode, 2).has_author);
    for (const uint32_t opcode : {FUSE_LOOKUP, FUSE_OPEN, FUSE_READ, FUSE_WRITE, FUSE_FLUSH})
        CHECK_FALSE(request.read(opcode, 2).has_author);
    request.arguments.flags = O_RDWR;
    CHECK(request.read(FUSE_OPEN, 2).has_author);
}

TEST_CASE("an extended SETXATTR tells whether setgid stays, and gets libfuse's form") {
    RawRequest<fuse_setxattr_in> request;
    request.arguments.setxattr_flags = FUSE_SETXATTR_ACL_KILL_SGID;
    std::memcpy(request.text, "name", 4);
    const RawFacts facts = request.read(FUSE_SETXATTR, 2, offering(FUSE_SETXATTR_EXT, 0));
    CHECK(facts.keeps_setgid == std::optional(false));
    CHECK(request.header.len == sizeof request - 8);
    CHECK(std::string(reinterpret_cast<const char*>(&request.arguments) + 8) == "name");
}

TEST_CASE("a successor uses the features that its predecessor agreed on") {
    constexpr uint32_t kResend = 1U << 7, kIdmap = 1U << 8;
    InitFlags first = offering(FUSE_SETXATTR_EXT, kResend | kIdmap), successor = first;
    fuse_init_out reply = {};
    first.add_to(&reply, sizeof reply, true);
    CHECK((first.maps_ids() && first.extends_setxattr()));
    reply.flags &= ~uint32_t{FUSE_SETXATTR_EXT};
    successor.agreed({reinterpret_cast<const uint8_t*>(&reply), sizeof reply});
    CHECK((successor.maps_ids() && successor.resends() && !successor.extends_setxattr()));
}

TEST_CASE("a live upgrade changes only the options that the kernel does not hold") {
    CHECK(check_live_options("").is_ok());
    CHECK(check_live_options("soft,timeo=5,nosync_close,norestart,log_level=debug").is_ok());
    for (const char* fixed : {"ro", "noacl", "idmap", "allow_other", "subdir=/a", "context=a", "z"})
        CHECK(check_live_options(std::string("sloppy,") + fixed).code() == Errc::config);
}

TEST_CASE("the guard sees the end of a client's main thread while another thread remains") {
    Result<ClientProcess> process = ClientProcess::fork_to([](OwnedFd socket) {
        GuardLink link(std::move(socket));
        auto start = link.await({GuardLink::Kind::start_first});
        LifeSign::hold(std::move(start->fds[kLifeSlot]));
        link.send(GuardLink::Kind::ready, start->message.text);
        link.await({GuardLink::Kind::done});
        const std::jthread remains(pause);
        return static_cast<int>(syscall(SYS_exit, 0));
    });
    REQUIRE(process.is_ok());
    GuardLink& link = process->link();
    link.send(GuardLink::Kind::start_first, "echo", {{kLifeSlot, process->life_sign()}});
    CHECK(link.await({GuardLink::Kind::ready})->message.text == "echo");
    CHECK_FALSE(process->has_ended());
    link.send(GuardLink::Kind::done);
    process->await_end();
    CHECK(process->cause_of_end() == "has died");
    process->signal(SIGKILL);
    process->await_exit();
    CHECK_FALSE(link.await({GuardLink::Kind::ready}).has_value());
}

TEST_CASE("a client neither reads nor replies once its gate is closed") {
    for (const bool reads : {true, false}) {
        Result<ClientProcess> process = ClientProcess::fork_to([reads](OwnedFd) -> int {
            Result<SharedMemory> memory = SharedMemory::create("gate", kDeviceGateBytes);
            const MutableView gate = memory->bytes();
            install_device_gate(std::move(*memory), 0);
            close_device_gate(gate);
            reads ? void(read_through_gate(-1, {})) : pass_device_gate();
            _exit(0);
        });
        REQUIRE(process.is_ok());
        std::string pid, name, state;
        for (; state != "S" && state != "Z"; poll(nullptr, 0, 1))
            std::ifstream("/proc/" + std::to_string(process->pid()) + "/stat") >> pid >> name >>
                state;
        process->signal(SIGKILL);
        CHECK(process->await_exit() == 128 + SIGKILL);
    }
}

TEST_CASE("only a request for attributes is abandoned with EIO") {
    constexpr uint32_t kStatxOpcode = 52;
    RawRequest<fuse_getattr_in> request;
    CHECK(request.read(FUSE_GETATTR, 2).if_abandoned == Errc::io);
    CHECK(request.read(kStatxOpcode, 2).if_abandoned == Errc::io);
    CHECK(request.read(FUSE_LOOKUP, 2).if_abandoned == Errc::intr);
}

TEST_CASE("a damaged or newer state is refused") {
    wire::SavedMountT state;
    state.client = std::make_unique<wire::SavedClientT>();
    wire::append(state.client->handles).id = 5;
    wire::append(state.requests).bytes = {1, 2, 3};
    const Bytes whole = wire::encode_local(state);
    CHECK(wire::decode_saved_mount(whole)->client->handles.at(0)->id == 5);
    Prng random(1);
    int refused = 0;
    for (int i = 0; i < 2'000; ++i) {
        Bytes damaged = whole;
        damaged[random.below(damaged.size())] = static_cast<uint8_t>(random.next());
        if (random.chance(1, 4)) damaged.resize(random.below(damaged.size()));
        const Result<wire::SavedMountT> read = wire::decode_saved_mount(damaged);
        if (!read) ++refused;
        CHECK((!read || read->client));
    }
    CHECK(refused > 500);
    state.version = wire::kSavedMountVersion + 1;
    CHECK(wire::decode_saved_mount(wire::encode_local(state)).code() == Errc::protocol);
}

}  // namespace lumeofs::fusefs
