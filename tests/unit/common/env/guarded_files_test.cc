// SPDX-License-Identifier: Apache-2.0
#include "common/env/guarded_files.h"

#include <doctest/doctest.h>

#include <cstdlib>
#include <filesystem>

#include "common/env/posix_file_system.h"

namespace lumeofs {
namespace {

// Renames stand for a mount: either way the path leads to another directory.
struct MountPoint {
    MountPoint() {
        REQUIRE(mkdtemp(top.data()) != nullptr);
        for (const char* dir : {"/data/raft", "/disk/raft"})
            REQUIRE(real.make_dirs(top + dir).is_ok());
        REQUIRE(replace_file(real, top + "/disk/identity", as_view("of the disk")).is_ok());
    }
    ~MountPoint() { std::filesystem::remove_all(top); }
    void hide() { REQUIRE(real.rename(top + "/data", top + "/hidden").is_ok()); }
    void mount() { REQUIRE(real.rename(top + "/disk", top + "/data").is_ok()); }

    std::string top = "/tmp/lumeofs-guard-XXXXXX";
    PosixFileSystem real;
};

TEST_CASE_FIXTURE(MountPoint, "a disk that is mounted over a locked directory is not changed") {
    const std::string identity = top + "/data/identity";
    GuardedFiles files(real, top + "/data");
    auto lock = files.lock(top + "/data/raft/lock");
    REQUIRE(lock.is_ok());
    CHECK(replace_file(files, identity, as_view("of the mount point")).is_ok());
    CHECK(files.check_all().is_ok());
    hide();
    CHECK(files.check_all().code() == Errc::io);
    CHECK_FALSE(files.was_replaced());
    mount();
    CHECK(replace_file(files, identity, as_view("of the mount point")).code() == Errc::io);
    CHECK(files.was_replaced());
    CHECK(files.open(identity, {.truncate = true}).code() == Errc::io);
    CHECK(files.rename(identity, identity + ".old").code() == Errc::io);
    CHECK(files.remove(identity).code() == Errc::io);
    CHECK(real.list(top + "/data").value() == std::vector<std::string>{"identity", "raft"});
    CHECK(as_text(read_file(files, identity, 100).value()) == "of the disk");
    CHECK(replace_file(files, top + "/data.json", as_view("outside")).is_ok());
    lock.value().reset();
    CHECK(files.remove(identity).is_ok());
}

TEST_CASE_FIXTURE(MountPoint, "a new disk can be used while the old one's lock is still held") {
    GuardedFiles files(real);
    auto old_lock = files.lock(top + "/data/lock");
    hide();
    mount();
    const auto inner_lock = files.lock(top + "/data/raft/lock");
    CHECK(replace_file(files, top + "/data/raft/file", {}).is_ok());
    CHECK(replace_file(files, top + "/data/file", {}).code() == Errc::io);
    const auto new_lock = files.lock(top + "/data/lock");
    old_lock.value().reset();
    CHECK(replace_file(files, top + "/data/file", {}).is_ok());
    REQUIRE(real.rename(top + "/data", top + "/disk").is_ok());
    REQUIRE(real.rename(top + "/hidden", top + "/data").is_ok());
    CHECK(replace_file(files, top + "/data/file", {}).code() == Errc::io);
}

}  // namespace
}  // namespace lumeofs
