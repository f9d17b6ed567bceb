// SPDX-License-Identifier: Apache-2.0
// The detection of encryption on made-up sysfs trees, and the gate that acts on it.
#include <doctest/doctest.h>

#include <filesystem>
#include <fstream>

#include "common/env/block_devices.h"
#include "common/env/encryption_gate.h"

namespace lumeofs {
namespace {

struct MadeUpSysfs {
    using Names = std::vector<std::string>;

    MadeUpSysfs() {
        REQUIRE(mkdtemp(top.data()) != nullptr);
        std::filesystem::create_directories(top + "/class/block");
        for (const char* name : {"sda", "sdb", "sdc"}) add(name, "", {});
    }
    ~MadeUpSysfs() { std::filesystem::remove_all(top); }

    void put(const std::string& path, const std::string& text) const {
        std::filesystem::create_directories(std::filesystem::path(top + path).parent_path());
        std::ofstream(top + path) << text << "\n";
    }
    std::string device(const std::string& name) const { return top + "/class/block/" + name; }
    void link_all(const std::string& dir, const Names& names) const {
        std::filesystem::create_directories(top + dir);
        for (const std::string& name : names)
            std::filesystem::create_symlink(device(name), std::filesystem::path(top + dir) / name);
    }
    void add(const std::string& name, const std::string& uuid, const Names& slaves) const {
        link_all("/devices/" + name + "/slaves", slaves);
        std::filesystem::create_symlink(top + "/devices/" + name, device(name));
        if (uuid.empty()) return;
        put("/devices/" + name + "/dm/uuid", uuid);
        put("/devices/" + name + "/dm/name", "name-of-" + name);
    }
    void add_partition(const std::string& disk, const std::string& name) const {
        put("/devices/" + disk + "/" + name + "/partition", "1");
        std::filesystem::create_symlink(top + "/devices/" + disk + "/" + name, device(name));
    }
    std::string_view of(const std::string& name) const {
        return encryption_of_devices({device(name)}).name();
    }

    std::string top = std::filesystem::temp_directory_path() / "sysfs-XXXXXX";
};

TEST_CASE_FIXTURE(MadeUpSysfs, "encryption: LUKS and plain dm-crypt count, other targets do not") {
    add_partition("sda", "sda1");
    add("dm-0", "CRYPT-LUKS2-5f1c-disk1", {"sda1"});
    add("dm-1", "CRYPT-PLAIN-swap", {"sdb"});
    add("dm-2", "CRYPT-INTEGRITY-disk3", {"sdc"});
    add("dm-3", "CRYPT-VERITY-77aa-root", {"sdc"});
    CHECK(of("dm-0") == "dm-crypt");
    CHECK(of("dm-1") == "dm-crypt");
    for (const char* plain : {"dm-2", "dm-3", "sda", "sda1", "unknown"}) CHECK(of(plain) == "none");
    CHECK(encryption_of_devices({device("sda1")}).plain_device == "/dev/sda1");
    CHECK(encryption_of_devices({device("dm-2")}).plain_device == "/dev/mapper/name-of-dm-2");
    CHECK_FALSE(encryption_of_devices({}).is_usable());
}

TEST_CASE_FIXTURE(MadeUpSysfs, "encryption: every leg of LVM, RAID or btrfs must have it") {
    add("dm-0", "CRYPT-LUKS1-5f1c-a", {"sda"});
    add("dm-1", "CRYPT-LUKS2-6e2d-b", {"sdb"});
    add("dm-2", "LVM-abc", {"dm-0", "dm-1"});
    add("md0", "", {"dm-0", "dm-1"});
    add("md1", "", {"dm-0", "sdc"});
    add("dm-3", "LVM-def", {"md1"});
    add("dm-4", "CRYPT-LUKS2-7d3e-c", {"md1"});
    add_partition("md0", "md0p1");
    for (const char* name : {"dm-2", "md0", "md0p1", "dm-4"}) CHECK(of(name) == "dm-crypt");
    for (const char* name : {"md1", "dm-3"}) CHECK(of(name) == "none");

    link_all("/fs/btrfs/whole/devices", {"dm-0", "dm-1"});
    link_all("/fs/btrfs/mixed/devices", {"dm-0", "sdc"});
    CHECK(encryption_of_devices(btrfs_devices("whole", top)).is_usable());
    const Encryption mixed = encryption_of_devices(btrfs_devices("mixed", top));
    CHECK_FALSE(mixed.is_usable());
    CHECK(mixed.plain_device == "/dev/sdc");
    CHECK_FALSE(encryption_of_devices(btrfs_devices("unknown", top)).is_usable());
}

TEST_CASE_FIXTURE(MadeUpSysfs, "encryption: swap is plain unless it is on dm-crypt or in memory") {
    add("dm-0", "CRYPT-PLAIN-swap", {"sda"});
    add("zram0", "", {});
    add("zram1", "", {});
    put("/devices/zram0/backing_dev", "none");
    put("/devices/zram1/backing_dev", "/dev/sdc");
    put("/swaps",
        "Filename\tType\tSize\tUsed\tPriority\n/dev/dm-0   partition\t9\t0\t-2\n"
        "/dev/sdb   partition\t9\t0\t-3\n/dev/zram0 partition\t9\t0\t5\n"
        "/dev/zram1 partition\t9\t0\t5\n/proc/a\\040b file\t9\t0\t-4");
    CHECK(plain_swap(top + "/swaps", top) == Names{"/dev/sdb", "/dev/zram1", "/proc/a b"});
}

TEST_CASE("encryption: the gate refuses only with the setting, and reports what it has tested") {
    Result<Encryption> next = Encryption{Encryption::Kind::none, "/dev/sdd1"};
    const auto detect = [&next](const std::string&) { return next; };
    EncryptionGate strict("datanode-2", true, detect), lenient("datanode-3", false, detect);
    CHECK(strict.last_result("/d").empty());
    CHECK(strict.check("/d").code() == Errc::again);
    CHECK(strict.check("/d").text().starts_with("/d (/dev/sdd1) is not encrypted, and datanode-2"));
    CHECK(lenient.check("/d").is_ok());
    CHECK(lenient.last_result("/d") == "none");

    next = Encryption{Encryption::Kind::fscrypt};
    CHECK(strict.check("/d").is_ok());
    CHECK(strict.last_result("/d") == "fscrypt");
    next = Encryption{Encryption::Kind::locked};
    CHECK(strict.check("/d").code() == Errc::again);
    CHECK(strict.last_result("/d").empty());
    next = Status(Errc::io, "it hangs");
    CHECK(strict.check("/d").code() == Errc::io);
    CHECK(lenient.check("/d").is_ok());
    CHECK(lenient.last_result("/d").empty());
}

}  // namespace
}  // namespace lumeofs
