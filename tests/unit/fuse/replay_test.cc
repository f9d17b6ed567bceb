// SPDX-License-Identifier: Apache-2.0
// The invariants of docs/design/INOTIFY.md, with requests as the kernel sends them.
#include <doctest/doctest.h>
#include <linux/fuse.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <future>
#include <thread>

#include "fuse/inotify/awaited_moves.h"
#include "fuse/inotify/program_opens.h"
#include "fuse/inotify/script.h"
#include "fuse/serving/replay_barrier.h"
#include "tests/unit/fake_loop.h"

namespace lumeofs::fusefs {
namespace {

using Origin = ReplayBarrier::Origin;

constexpr InodeId kParent{10}, kFile{11}, kDirectory{12};
constexpr int kUnanswered = -1;

template <typename Arguments = char>
Bytes kernel_request(uint32_t opcode,
                     InodeId node,
                     const std::string& names = "",
                     const std::optional<Arguments>& arguments = std::nullopt) {
    fuse_in_header header = {};
    header.opcode = opcode;
    header.nodeid = node.value;
    Bytes bytes(sizeof header + (arguments ? sizeof(Arguments) : 0));
    std::memcpy(bytes.data(), &header, sizeof header);
    if (arguments) std::memcpy(&bytes[sizeof header], &*arguments, sizeof(Arguments));
    bytes.insert(bytes.end(), names.c_str(), names.c_str() + names.size() + 1);
    return bytes;
}

Bytes sent_by(pid_t thread, gid_t group, Bytes request) {
    auto& header = *reinterpret_cast<fuse_in_header*>(request.data());
    header.pid = static_cast<uint32_t>(thread);
    header.gid = group;
    return request;
}

client::Attr node_attr(InodeId ino, uint32_t mode, uint64_t size = 0) {
    client::Attr attr;
    attr.ino = ino;
    attr.mode = mode;
    attr.size = size;
    attr.nlink = 1;
    attr.attr_time = attr.name_time = kMinute;
    return attr;
}

// The kernel has kParent. The cluster answers only when a test says so.
struct ScriptedKernel {
    ScriptedKernel() {
        known.named(node_attr(kParent, S_IFDIR | 0750), {kRootInode, "parent"});
        host.reply = [this](uint64_t, int replied, View bytes) {
            error = replied;
            body.assign(bytes.begin(), bytes.end());
            return true;
        };
        host.getattr = [this](InodeId, Nanos, const auto& done) { asked.push_back(done); };
        host.void_attributes = [this](InodeId node) { voided.push_back(node); };
        host.count_lookup = [this](const client::Attr& attr) { known.named(attr, Place()); };
    }
    int send(Script& script, const Bytes& request) {
        error = kUnanswered;
        script.answer(request);
        return error;
    }
    int look_up(Script& script, const std::string& name) {
        return send(script, kernel_request(FUSE_LOOKUP, kParent, name));
    }
    void cluster_says(const Result<client::Attr>& attr) {
        REQUIRE(asked.size() == 1);
        std::exchange(asked, {})[0](attr);
    }
    template <typename T>
    T reply() const {
        T out = {};
        REQUIRE(body.size() == sizeof out);
        std::memcpy(&out, body.data(), sizeof out);
        return out;
    }

    FakeLoop loop;
    KnownNodes known{loop, 0};
    ScriptHost host{known, kRootInode};
    int error = kUnanswered;
    Bytes body;
    std::vector<client::Done<client::Attr>> asked;
    std::vector<InodeId> voided;
};

}  // namespace

TEST_CASE("V1: no request with the identity of replays reaches a handler") {
    ReplayBarrier barrier;
    for (uint32_t opcode = FUSE_LOOKUP; opcode < 64; ++opcode) {
        const bool is_no_call = opcode == FUSE_FORGET || opcode == FUSE_BATCH_FORGET ||
                                opcode == FUSE_RELEASE || opcode == FUSE_RELEASEDIR ||
                                opcode == FUSE_INTERRUPT || opcode == FUSE_DESTROY;
        const Bytes request = kernel_request<fuse_write_in>(opcode, kParent, "f", fuse_write_in{});
        CHECK(barrier.origin_of(sent_by(7, kReplayGroup, request)) ==
              (is_no_call ? Origin::program : Origin::refused));
        CHECK(barrier.origin_of(sent_by(7, 0, request)) == Origin::program);
    }
}

TEST_CASE("V1: the script gets only requests with both marks") {
    ReplayBarrier barrier;
    const Bytes unlink = kernel_request(FUSE_UNLINK, kParent, "f");
    barrier.begin(7);
    CHECK(barrier.origin_of(sent_by(7, kReplayGroup, unlink)) == Origin::own_replay);
    CHECK(barrier.origin_of(sent_by(7, 0, unlink)) == Origin::refused);
    CHECK(barrier.origin_of(sent_by(8, 0, unlink)) == Origin::program);
    barrier.finish();
    CHECK(barrier.origin_of(sent_by(7, 0, unlink)) == Origin::program);
}

TEST_CASE("V1: a successor refuses the crashed client's thread until it has ended") {
    std::promise<pid_t> started;
    std::promise<void> killed;
    std::thread thread([&] {
        started.set_value(gettid());
        killed.get_future().wait();
    });
    const pid_t id = started.get_future().get();
    ReplayBarrier crashed, successor;
    crashed.begin(id);
    successor.restore(crashed.saved());
    successor.tick();
    const Bytes unlink = sent_by(id, 0, kernel_request(FUSE_UNLINK, kParent, "f"));
    const Origin while_alive = successor.origin_of(unlink);
    const bool could_hand_over = successor.is_clear();
    killed.set_value();
    thread.join();
    CHECK(while_alive == Origin::refused);
    CHECK_FALSE(could_hand_over);
    while (!successor.is_clear()) successor.tick();
    CHECK(successor.origin_of(unlink) == Origin::program);
}

TEST_CASE("V1: a program's pages are written back, also if a replay has set that off") {
    ReplayBarrier barrier;
    barrier.begin(7);
    fuse_write_in page = {};
    page.write_flags = FUSE_WRITE_CACHE;
    const Bytes write = kernel_request<fuse_write_in>(FUSE_WRITE, kFile, "", page);
    CHECK(barrier.origin_of(sent_by(7, 0, write)) == Origin::program);
}

TEST_CASE("V2: a removal or rename needs its own lookups") {
    ScriptedKernel kernel;
    Script removal(kernel.host, FUSE_RMDIR, {{{kParent, "d"}, S_IFDIR}});
    const Bytes rmdir = kernel_request(FUSE_RMDIR, kParent, "d");
    CHECK(kernel.send(removal, rmdir) == EPERM);
    CHECK(kernel.look_up(removal, "d") == 0);
    CHECK(KnownNodes::is_stand_in(InodeId{kernel.reply<fuse_entry_out>().nodeid}));
    CHECK(kernel.send(removal, kernel_request(FUSE_RMDIR, kParent, "other")) == EPERM);
    CHECK(kernel.send(removal, kernel_request(FUSE_UNLINK, kParent, "d")) == EPERM);
    CHECK_FALSE(removal.has_succeeded());
    CHECK(kernel.send(removal, rmdir) == 0);
    CHECK(removal.has_succeeded());

    Script move(kernel.host, FUSE_RENAME, {{{kParent, "a"}, S_IFREG}, {{kParent, "b"}}});
    const Bytes rename = kernel_request<fuse_rename_in>(
        FUSE_RENAME, kParent, std::string("a\0b", 3), fuse_rename_in{kParent.value});
    CHECK(kernel.look_up(move, "a") == 0);
    CHECK(kernel.send(move, rename) == EPERM);
    CHECK(kernel.look_up(move, "b") == ENOENT);
    CHECK(kernel.send(move, rename) == 0);
}

TEST_CASE("V3: a replay leaves a directory where the kernel has it") {
    ScriptedKernel kernel;
    Script creation(kernel.host, FUSE_MKDIR, {{{kParent, "d"}}});
    kernel.known.named(node_attr(kDirectory, S_IFDIR), {kParent, "d"});
    CHECK(kernel.look_up(creation, "d") == ENOMEM);
    REQUIRE(creation.conflict());
    CHECK(creation.conflict()->node == kDirectory);

    Script late(
        kernel.host, FUSE_RENAME, {{{kParent, "old"}, S_IFDIR, kDirectory}, {{kParent, "new"}}});
    CHECK(kernel.look_up(late, "old") == ENOMEM);

    const ScriptedName gone{{kParent, "d"}, S_IFDIR, kDirectory, true};
    Script overtaken(kernel.host, FUSE_RMDIR, {gone});
    CHECK(kernel.look_up(overtaken, "d") == 0);
    kernel.host.has_returned[kDirectory] = true;
    CHECK(kernel.send(overtaken, kernel_request(FUSE_RMDIR, kParent, "d")) == EPERM);
    kernel.host.has_returned.clear();

    Script removal(kernel.host, FUSE_RMDIR, {gone});
    CHECK(kernel.look_up(removal, "d") == 0);
    CHECK(kernel.reply<fuse_entry_out>().nodeid == kDirectory.value);
    CHECK(kernel.send(removal, kernel_request(FUSE_RMDIR, kParent, "d")) == 0);
    CHECK(kernel.known.generation(kDirectory) == 1);  // for its return from the trash
    Script retired(kernel.host, FUSE_RMDIR, {gone});
    CHECK(kernel.look_up(retired, "d") == ENOMEM);
}

TEST_CASE("V4: a file gets its present attributes, for no time") {
    ScriptedKernel kernel;
    Script modify(kernel.host, FUSE_SETATTR, {{{kParent, "f"}, S_IFREG, kFile}});
    CHECK(kernel.look_up(modify, "f") == kUnanswered);
    kernel.cluster_says(node_attr(kFile, S_IFREG, 8'192));
    const auto entry = kernel.reply<fuse_entry_out>();
    CHECK(entry.attr.size == 8'192);
    CHECK(entry.entry_valid + entry.attr_valid == 0);
    CHECK(kernel.send(modify, kernel_request(FUSE_SETATTR, kFile)) == kUnanswered);
    kernel.cluster_says(node_attr(kFile, S_IFREG, 9'000));
    CHECK(kernel.reply<fuse_attr_out>().attr.size == 9'000);
    CHECK(modify.has_succeeded());

    Script removal(kernel.host, FUSE_UNLINK, {{{kParent, "f"}, S_IFREG, kFile, true}});
    CHECK(kernel.look_up(removal, "f") == 0);
    CHECK(kernel.voided == std::vector{kFile});
}

TEST_CASE("V5: an execve and the replay of a close exclude each other") {
    bool runs = true, is_answered = false;
    ProgramOpens programs([&](client::HandleId) { return runs; });
    REQUIRE(programs.begin_close(kFile));
    programs.opened(kFile, 1, [&] { is_answered = true; });
    CHECK_FALSE(is_answered);
    programs.end_close();
    CHECK(is_answered);
    CHECK_FALSE(programs.begin_close(kFile));
    runs = false;
    CHECK(programs.begin_close(kFile));
}

TEST_CASE("V6: programs wait for a replay only when it needs no further lock") {
    ScriptedKernel kernel;
    Script modify(kernel.host, FUSE_SETATTR, {{{kParent, "f"}, S_IFREG, kFile}});
    kernel.look_up(modify, "f");
    kernel.cluster_says(node_attr(kFile, S_IFREG));
    CHECK_FALSE(modify.resized());  // a writer may have the file's lock, and wait for attributes
    kernel.send(modify, kernel_request(FUSE_SETATTR, kFile));
    CHECK(modify.resized() == kFile);
}

TEST_CASE("V7: the permission checks of a replay wait for nothing") {
    ScriptedKernel kernel;
    Script creation(kernel.host, FUSE_MKNOD, {{{kParent, "f"}}});
    REQUIRE(kernel.send(creation, kernel_request(FUSE_GETATTR, kParent)) == 0);
    CHECK(kernel.reply<fuse_attr_out>().attr.mode == (S_IFDIR | 0750));
    CHECK(kernel.reply<fuse_attr_out>().attr_valid == 0);
    CHECK(kernel.send(creation, kernel_request(FUSE_GETXATTR, kParent)) == EACCES);
    CHECK(kernel.send(creation, kernel_request(FUSE_GETATTR, kFile)) == EPERM);
    CHECK(kernel.asked.empty());
}

TEST_CASE("V7: if the cluster is slow, the kernel keeps a file's attributes") {
    ScriptedKernel kernel;
    Script modify(kernel.host, FUSE_SETATTR, {{{kParent, "f"}, S_IFREG, kFile}});
    kernel.look_up(modify, "f");
    kernel.cluster_says(Status(Errc::timedout));
    CHECK(kernel.reply<fuse_entry_out>().nodeid == kFile.value);
    CHECK(kernel.voided == std::vector{kFile});
    kernel.send(modify, kernel_request(FUSE_SETATTR, kFile));
    kernel.cluster_says(Status(Errc::timedout));
    CHECK(kernel.error == EPERM);
    CHECK(modify.has_timed_out());
}

TEST_CASE("V8: only the replays of one file share a phantom, and none of them opens it") {
    ScriptedKernel kernel;
    const auto phantom = [&](uint32_t change, uint32_t type) {
        return Script(kernel.host, change, {{{kParent, "f"}, type}}).names()[0].phantom;
    };
    const InodeId file = phantom(FUSE_MKNOD, 0);
    CHECK(phantom(FUSE_SETATTR, S_IFREG) == file);
    kernel.host.turn_to(kFile);
    const InodeId next = phantom(FUSE_MKNOD, 0);
    CHECK(next != file);
    kernel.host.turn_to(kFile);
    CHECK(phantom(FUSE_SETATTR, S_IFREG) == next);

    Script close(kernel.host, FUSE_OPEN, {{{kParent, "f"}, S_IFREG}});
    REQUIRE(kernel.look_up(close, "f") == 0);
    CHECK(S_ISFIFO(kernel.reply<fuse_entry_out>().attr.mode));
    CHECK(close.names()[0].phantom != next);
    close.call_returned(ESTALE);
    CHECK_FALSE(close.has_succeeded());
    close.call_returned(0);
    CHECK(close.has_succeeded());

    CHECK(phantom(FUSE_MKDIR, 0) != phantom(FUSE_MKDIR, 0));
    CHECK(phantom(FUSE_RMDIR, S_IFDIR) != phantom(FUSE_RMDIR, S_IFDIR));
    const Script move(
        kernel.host, FUSE_RENAME, {{{kParent, "a"}, S_IFREG}, {{kParent, "b"}, S_IFREG}});
    CHECK(move.names()[0].phantom != move.names()[1].phantom);
}

TEST_CASE("the news of a move waits briefly for its replay") {
    FakeLoop loop;
    int followed = 0;
    AwaitedMoves moves(loop, [&](const client::DirectoryNews&) { ++followed; });
    const client::DirectoryNews news{{kDirectory}, false, nullptr};
    moves.await(news);
    moves.replayed(kParent, true);
    CHECK(followed == 0);
    moves.replayed(kDirectory, true);
    CHECK(followed == 1);
    moves.replayed(kDirectory, true);
    moves.await(news);
    CHECK(followed == 2);
    moves.replayed(kDirectory, false);  // too late for an earlier move
    moves.await(news);
    CHECK(followed == 2);
    loop.run_for(AwaitedMoves::kPatience);
    CHECK(followed == 3);
}

}  // namespace lumeofs::fusefs
