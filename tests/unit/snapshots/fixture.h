// SPDX-License-Identifier: Apache-2.0
// A simulated cluster with the directory /top, two mounts, and verbs that take paths.
// single-thread.
#pragma once

#include <fmt/format.h>
#include <sys/stat.h>

#include <algorithm>

#include "common/base/checksum.h"
#include "metad/namespace/state_machine.h"
#include "tests/support/world/cluster.h"
#include "tests/unit/client/namer.h"

namespace lumeofs::client_test {

// Everything that a rollback must bring back, by path.
using Survey = std::map<std::string, std::string>;

struct PathClient : Namer {
    using Namer::Namer;

    Result<Attr> at(const std::string& path) {
        return wait<Attr>(
            [&](auto done) { vfs->resolve_path(caller, kRootInode, path, false, done); });
    }
    InodeId ino(const std::string& path) { return at(path).value().ino; }
    InodeId parent(const std::string& path) { return ino(path.substr(0, path.rfind('/') + 1)); }
    static std::string last(const std::string& path) { return path.substr(path.rfind('/') + 1); }

    Status make_directory(const std::string& path) {
        return mkdir(parent(path), last(path)).status();
    }
    Status put(const std::string& path, const Bytes& data, uint64_t offset = 0) {
        const Result<Attr> old = at(path);
        LFS_ASSIGN(const Opened opened, old ? open(old->ino) : create_in(parent(path), last(path)));
        Status written = write(opened.handle, offset, data).status();
        LFS_TRY(close(opened.handle));
        return written;
    }
    Bytes get(const std::string& path) {
        const Opened opened = open(ino(path), 0).value();
        Bytes data = read(opened.handle, 0, 1 << 20).value();
        REQUIRE(close(opened.handle).is_ok());
        return data;
    }
    Status move(const std::string& from, const std::string& to) {
        return rename(parent(from), last(from), parent(to), last(to));
    }
    Status hard_link(const std::string& from, const std::string& to) {
        return link(ino(from), parent(to), last(to)).status();
    }
    Status remove(const std::string& path) {
        return S_ISDIR(at(path)->mode) ? rmdir(parent(path), last(path))
                                       : unlink(parent(path), last(path));
    }
    Status chattr(const std::string& path, uint32_t flags) {
        SetAttrs attrs;
        attrs.flags = flags;
        return set(ino(path), attrs).status();
    }

    std::vector<std::string> entries(InodeId dir) {
        const HandleId handle =
            *wait<HandleId>([&](auto done) { vfs->opendir(caller, dir, done); });
        std::vector<std::string> found;
        for (uint64_t cookie = 0;;) {
            const DirPage page = *wait<DirPage>(
                [&](auto done) { vfs->readdir(caller, handle, cookie, 32'768, done); });
            for (const DirEntry& entry : page.entries) {
                if (entry.name != "." && entry.name != "..") found.push_back(entry.name);
            }
            if (page.at_end) break;
            cookie = page.entries.back().cookie;
        }
        vfs->releasedir(handle);
        std::ranges::sort(found);
        return found;
    }
    // The tests write only near the start of chunks.
    std::string describe(const Attr& attr) {
        std::string text = fmt::format("mode {:o} owner {}:{} mtime {}.{} flags {} links {}",
                                       attr.mode,
                                       attr.uid,
                                       attr.gid,
                                       attr.mtime.seconds(),
                                       attr.mtime.nanoseconds(),
                                       attr.flags & 0xff,
                                       attr.nlink);
        const Bytes names =
            *wait<Bytes>([&](auto done) { vfs->listxattr(caller, attr.ino, done); });
        for (size_t from = 0; from < names.size();) {
            const std::string name = reinterpret_cast<const char*>(&names[from]);
            const Bytes value =
                *wait<Bytes>([&](auto done) { vfs->getxattr(caller, attr.ino, name, done); });
            text += fmt::format(" {}={}", name, checksum_seeded(value, 0));
            from += name.size() + 1;
        }
        if (S_ISLNK(attr.mode))
            text += *wait<std::string>([&](auto done) { vfs->readlink(caller, attr.ino, done); });
        if (!S_ISREG(attr.mode)) return text;
        const Opened opened = open(attr.ino, 0).value();
        uint64_t sum = 0;
        for (uint64_t offset = 0; offset < attr.size; offset += kChunkSize)
            sum = checksum_seeded(read(opened.handle, offset, 32'768).value(), sum);
        REQUIRE(close(opened.handle).is_ok());
        return text + fmt::format(" size {} data {}", attr.size, sum);
    }
    Survey survey(const std::string& top) {
        Survey all;
        std::map<InodeId, std::string> first_names;
        for (std::vector<std::string> left{""}; !left.empty();) {
            const std::string path = left.back();
            left.pop_back();
            const Attr attr = at(top + path).value();
            all[path] = describe(attr) + " as " + first_names.emplace(attr.ino, path).first->second;
            if (!S_ISDIR(attr.mode)) continue;
            for (const std::string& name : entries(attr.ino))
                left.push_back(fmt::format("{}/{}", path, name));
        }
        return all;
    }
};

inline std::string differences(const Survey& expected, const Survey& found) {
    std::string text;
    for (const auto& [path, line] : expected) {
        const std::string other = found.contains(path) ? found.at(path) : "nothing";
        if (other != line) text += fmt::format("{}: expected {}, found {}\n", path, line, other);
    }
    for (const auto& one : found) {
        if (!expected.contains(one.first)) text += one.first + " is extra\n";
    }
    return text;
}

struct SnapshotCluster {
    explicit SnapshotCluster(uint64_t seed = 1, size_t metads = 3)
        : cluster(seed, metads), a(cluster, 1), b(cluster, 2) {
        REQUIRE(a.make_directory("/top").is_ok());
    }

    metad::StateMachine& state() { return cluster.leading().state(); }
    ApiAnswer ask(const char* method, const std::string& route, const Json& arguments = {}) {
        return cluster.admin({method, "/snapshots" + route, arguments});
    }
    void snapshot(const std::string& name, const std::string& path = "/top") {
        REQUIRE(ask("POST", "", {{"path", path}, {"name", name}}).is_ok());
    }
    std::vector<std::string> snapshot_names() {
        std::vector<std::string> names;
        for (const auto& row : state().snapshots(0, UINT32_MAX)) names.push_back(row.name);
        return names;
    }
    bool has_problem(std::string_view code) {
        const Json problems = cluster.admin({"GET", "/cluster/status"}).json["problems"];
        return std::ranges::any_of(problems.items(),
                                   [code](const Json& one) { return one["code"].text() == code; });
    }
    void begin_rollback(const std::string& name, const std::string& path = "/top") {
        REQUIRE(ask("POST", "/rollback", {{"path", path}, {"name", name}}).status == 202);
    }
    Json rollback_result() {
        for (const Nanos end = cluster.now() + 10 * kMinute; cluster.now() < end;) {
            const Json result = ask("GET", "/rollback").json;
            if (result["state"].text() != "running") {
                CHECK(state().check_invariants() == std::vector<std::string>());
                return result;
            }
            cluster.run_for(50 * kMillisecond);
        }
        FAIL("the rollback does not end");
        return {};
    }
    // Returns the name of the snapshot that undoes it.
    std::string roll_back(const std::string& name, const std::string& path = "/top") {
        begin_rollback(name, path);
        const Json result = rollback_result();
        INFO(result.compact());
        REQUIRE(result["state"].text() == "done");
        return result["saved_as"].text();
    }

    Cluster cluster;
    PathClient a, b;
};

}  // namespace lumeofs::client_test
