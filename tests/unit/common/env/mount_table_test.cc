// SPDX-License-Identifier: Apache-2.0
#include "common/env/mount_table.h"

#include <doctest/doctest.h>
#include <fmt/format.h>
#include <sys/sysmacros.h>

#include <cstdio>

#include "common/base/prng.h"

namespace lumeofs {
namespace {

std::vector<HostMount> mounts_in(const std::string& text) {
    FILE* const file = std::tmpfile();
    REQUIRE(std::fputs(text.c_str(), file) >= 0);
    REQUIRE(std::fflush(file) == 0);
    auto table = read_mount_table(fmt::format("/proc/self/fd/{}", fileno(file)));
    REQUIRE(std::fclose(file) == 0);
    return table;
}

TEST_CASE("mount table: a path belongs to the innermost mount") {
    const auto table = mounts_in(
        "1 0 8:1 / / rw - ext4 /dev/sda1 rw\n"
        "2 1 0:7 / /a\\040b ro,noatime shared:1 - fuse.lumeofs h:@v/x\\134040 rw,dirsync\n"
        "3 2 0:8 / /a\\040b/tmp rw - tmpfs  rw\n");
    REQUIRE(table.size() == 3);
    CHECK(table[1].source == "h:@v/x\\040");
    CHECK(table[1].options == "ro,noatime,dirsync");
    CHECK(table[1].device == makedev(0, 7));
    for (const char* path : {"/a b", "/a b/tmp2"})
        CHECK(lumeofs_mount_at(table, path) == &table[1]);
    for (const char* path : {"/", "/a bc", "/a b/tmp/f"}) CHECK(!lumeofs_mount_at(table, path));
    CHECK(read_mount_table("/nonexistent").empty());
}

TEST_CASE("mount table: a hidden mount is not found, whatever the order of the lines") {
    const auto table = mounts_in(
        "5 4 0:5 / /a rw - tmpfs top rw\n"
        "4 1 0:4 / /a rw - tmpfs middle rw\n"
        "2 1 0:2 / /a/b rw - fuse.lumeofs hidden rw\n"
        "1 1 8:1 / / rw - ext4 /dev/sda1 rw\n");
    CHECK(mount_at(table, "/a/b/c")->source == "top");
    CHECK(mount_at(table, "/b")->id == 1);
}

TEST_CASE("mount table: any name survives the kernel's escaping") {
    for (uint64_t seed = 1; seed <= 100; ++seed) {
        CAPTURE(seed);
        Prng random(seed);
        std::string name, escaped;
        for (int i = 0; i < 12; ++i) {
            constexpr std::string_view kBytes = " \t\n\\#-=,\"04a\xff";
            const size_t pick = random.below(kBytes.size());
            name += kBytes[pick];
            escaped +=
                pick < 5 ? fmt::format("\\{:03o}", int{name.back()}) : std::string(1, name.back());
        }
        const auto table =
            mounts_in(fmt::format("2 1 0:7 / /{0} rw - fuse.lumeofs h:/{0} rw\n", escaped));
        REQUIRE(table.size() == 1);
        CHECK(table[0].point == "/" + name);
        CHECK(table[0].source == "h:/" + name);
    }
}

}  // namespace
}  // namespace lumeofs
