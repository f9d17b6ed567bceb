// SPDX-License-Identifier: Apache-2.0
// Two mounts, of which `away` is about to be cut off or to crash. Its directory `d` is private.
#pragma once

#include <sys/stat.h>
#include <cstdlib>

#include "tests/support/world/cluster.h"
#include "tests/unit/client/namer.h"

namespace lumeofs::client_test {

constexpr int32_t kHolder = 77, kBystander = 88;

inline Bytes data_of_size(uint64_t size) { return pattern(size, size); }

struct Outage {
    Outage() {
        away.caller.uid = away.caller.gid = 1000;
        away.caller.pid = kHolder;
        dir = away.mkdir(kRootInode, "d")->ino;
        REQUIRE(away.mkdir(dir, "first").is_ok());  // takes the lease
        REQUIRE(away.rmdir(dir, "first").is_ok());
        REQUIRE(away.sync_all().is_ok());
    }
    // Unlike cut_off(), this leaves the connection open.
    void partition() {
        cluster.network.block(away.id, 1);
        cluster.network.block(1, away.id);
    }
    void crash() {
        away.cut_off();
        hide_chunkds();
    }
    void hide_chunkds(bool hidden = true) {
        for (size_t i = 0; i < Cluster::kChunkds; ++i) {
            const sim::ProcessId node = cluster.servers().chunkd(i).id;
            hidden ? cluster.network.block(away.id, node) : cluster.network.unblock(away.id, node);
        }
    }
    void wait_out() { cluster.run_for(kSessionTimeout + 3 * kSecond); }
    void restart_leader() {
        cluster.kill_metad(0);
        cluster.start_metad(0);
        cluster.leader();
    }
    void reconnect() {
        away.join_again();
        REQUIRE(away.turn([&] {
            const ClientStatus now = away.vfs->status();
            // Inline data does not count in dirty_bytes.
            const auto is_dirty = [](const std::string& inode) {
                return inode.find(", dirty") != std::string::npos;
            };
            return now.lease_valid && std::ranges::none_of(now.inodes, is_dirty) &&
                   now.changes_logged + now.dirty_bytes + now.recovery_pending == 0;
        }));
    }
    Result<Attr> stat(const std::string& path) {
        return other.wait<Attr>(
            [&](auto done) { other.vfs->resolve_path({}, kRootInode, path, false, done); });
    }
    bool holds(const std::string& path, const Bytes& expected) {
        const Result<Attr> attr = stat(path);
        if (!attr) return false;
        const Result<Opened> opened = other.open(attr->ino, 0);
        if (!opened) return false;
        const HandleId handle = opened->handle;
        const Bytes found = *other.read(handle, 0, expected.size() + 1);
        return other.close(handle).is_ok() && found == expected;
    }
    void overwrite(const std::string& path, uint64_t size) {
        const HandleId handle = other.open(stat(path)->ino, 2 | OpenMode::kTruncate)->handle;
        REQUIRE(other.write(handle, 0, data_of_size(size)).is_ok());
        REQUIRE(other.fsync(handle).is_ok());
        REQUIRE(other.close(handle).is_ok());
    }
    // Full pieces reach the chunkds, and nothing is committed.
    Opened unsynced(const std::string& name, uint64_t size) {
        Opened file = *away.create_in(dir, name);
        REQUIRE(away.fsync(file.handle).is_ok());
        REQUIRE(away.write(file.handle, 0, data_of_size(size)).is_ok());
        cluster.run_for(kSecond / 2);
        REQUIRE(cluster.committed(file.attr.ino).size == 0);
        return file;
    }
    bool reported() {
        cluster.run_for(3 * kSecond);
        const ApiAnswer status = cluster.admin({"GET", "/cluster/status"});
        REQUIRE(status.is_ok());
        return std::ranges::any_of(status.json["problems"].items(), [](const Json& one) {
            return one["code"].text() == "FILES_RECOVERED";
        });
    }
    bool lists(const std::string& lines) {
        return holds("lost+found-1000/UNAPPLIED-CHANGES", Bytes(lines.begin(), lines.end()));
    }
    bool resumed() const { return away.vfs->status().session == session; }

    Cluster cluster;
    Namer away{cluster, 1, default_mount()}, other{cluster, 2, default_mount()};
    const uint64_t session = away.vfs->status().session;
    InodeId dir;
};

constexpr uint64_t kLarge = (1 << 20) + 5'000;

}  // namespace lumeofs::client_test
