// SPDX-License-Identifier: Apache-2.0
// Timestamps after the metads' clocks were set back.
#include "tests/unit/health/site.h"

namespace lumeofs::client_test {
namespace {

TEST_CASE("timestamps advance after a clock correction, and return to the clock") {
    Site site(3, 3);
    const auto mount = site.mount();
    const auto step_clocks = [&](Nanos by) {
        for (size_t i = 0; i < 3; ++i) site.servers().metad(i).skew.wall_offset += by;
        site.run_for(3 * kSecond);
    };
    step_clocks(25 * kSecond);
    const InodeId ino = mount->written("file", pattern(1, 10));
    step_clocks(-25 * kSecond);
    const auto edit = [&] {
        const HandleId handle = mount->open(ino)->handle;
        REQUIRE(mount->write(handle, 0, pattern(2, 10)).is_ok());
        REQUIRE(mount->fsync(handle).is_ok());
        REQUIRE(mount->close(handle).is_ok());
        return FileTime(site.committed(ino).mtime).ns();
    };
    for (int leader = 0; leader < 2; ++leader) {
        const Nanos first = edit();
        site.run_for(3 * kSecond);
        CHECK(edit() - first > 5 * kSecond / 2);
        CHECK(site.reports("TIMESTAMPS_AHEAD"));
        if (leader == 0) site.change_leader();
    }
    site.run_for(9 * kMinute);
    CHECK_FALSE(site.reports("TIMESTAMPS_AHEAD"));
    // Before the commit, this is the mount's own time.
    const HandleId handle = mount->open(ino)->handle;
    REQUIRE(mount->write(handle, 0, pattern(3, 10)).is_ok());
    const Nanos shown = mount->getattr(ino)->mtime.ns();
    CHECK(std::abs(shown - site.servers().metad(site.leader()).loop->wall_now()) < 2 * kSecond);
}

}  // namespace
}  // namespace lumeofs::client_test
