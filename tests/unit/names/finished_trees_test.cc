// SPDX-License-Identifier: Apache-2.0
// Calls that do not return from memory, although their directory is private (A10).
#include "tests/unit/client/namer.h"

namespace lumeofs::client_test {
namespace {

constexpr uint64_t kCopiedBytes = 300'000;

TEST_CASE("finished trees: the attributes of the top directory follow all closed files") {
    for (const bool sets_time : {true, false}) {
        CAPTURE(sets_time);
        Cluster cluster;
        Namer copier(cluster, 1, default_mount());
        const InodeId top = copier.mkdir(kRootInode, "tree")->ino;
        const InodeId inner = copier.mkdir(top, "inner")->ino;
        const InodeId file = *copier.file(inner, "file", kCopiedBytes);
        SetAttrs attrs;
        sets_time ? void(attrs.mtime = FileTime::of(kSecond)) : void(attrs.mode = 0750);
        REQUIRE(copier.set(inner, attrs).is_ok());
        REQUIRE(copier.vfs->status().has_closed_data);
        REQUIRE(copier.set(top, attrs).is_ok());
        CHECK_FALSE(copier.vfs->status().has_closed_data);
        CHECK(cluster.committed(file).size == kCopiedBytes);
    }
}

TEST_CASE("finished trees: a kernel thread gets no close or name from memory") {
    Cluster cluster;
    Namer server(cluster, 1, default_mount());
    const InodeId top = server.mkdir(kRootInode, "export")->ino;
    const Opened early = *server.create_in(top, "opened by a program");
    REQUIRE(server.logged() > 0);
    REQUIRE(server.write(early.handle, 0, pattern(1, kCopiedBytes)).is_ok());
    server.caller.is_kernel_thread = true;
    REQUIRE(server.flush(early.handle).is_ok());
    CHECK(cluster.committed(early.attr.ino).size == kCopiedBytes);
    REQUIRE(server.mkdir(top, "directory").is_ok());
    CHECK(server.logged() == 0);
}

}  // namespace
}  // namespace lumeofs::client_test
