// SPDX-License-Identifier: Apache-2.0
// Namer: a client that answers changes of names from memory, with a verb for each of them.
#pragma once

#include "tests/unit/client/fixture.h"

namespace lumeofs::client_test {

// As a mount without options.
inline ClientOptions default_mount() {
    ClientOptions options;
    options.deferred = [] { return Deferred{.names = true, .close = true}; };
    return options;
}

// As a mount with `sole_writer`, or else with `dirsync,sync_close`.
inline ClientOptions deferring(bool defers) {
    ClientOptions options;
    options.deferred = [defers] { return Deferred{defers, defers, defers}; };
    return options;
}

struct Namer : TestClient {
    struct Unstarted {};
    Namer(Unstarted, Cluster& c, uint64_t seed, ClientOptions options)
        : TestClient(c, seed, std::move(options)) {}
    explicit Namer(Cluster& c, uint64_t seed, bool defers = true)
        : Namer(c, seed, deferring(defers)) {}
    Namer(Cluster& c, uint64_t seed, ClientOptions options)
        : TestClient(c, seed, std::move(options)) {
        start();
        c.run_for(2 * kBeat);  // until it has heard that there is room
    }
    Result<Attr> mkdir(InodeId dir, const std::string& name, uint32_t mode = 0755) {
        return wait<Attr>([&](Done<Attr> done) { vfs->mkdir(caller, dir, name, mode, done); });
    }
    Result<Opened> create_in(InodeId dir, const std::string& name) {
        const uint32_t flags = 2 | OpenMode::kExclusive;
        return wait<Opened>([&](auto done) { vfs->create(caller, dir, name, 0666, flags, done); });
    }
    Result<InodeId> file(InodeId dir, const std::string& name, uint64_t size = 0) {
        LFS_ASSIGN(const Opened opened, create_in(dir, name));
        if (size > 0) REQUIRE(write(opened.handle, 0, pattern(size, size)).is_ok());
        REQUIRE(close(opened.handle).is_ok());
        return opened.attr.ino;
    }
    Result<Attr> find(InodeId dir, const std::string& name) {
        return wait<Attr>([&](Done<Attr> done) { vfs->lookup(caller, dir, name, done); });
    }
    Result<Attr> link(InodeId ino, InodeId dir, const std::string& name) {
        return wait<Attr>([&](Done<Attr> done) { vfs->link(caller, ino, dir, name, done); });
    }
    Result<Attr> set_mode(InodeId ino, uint32_t mode, std::optional<uint32_t> gid = {}) {
        SetAttrs attrs;
        attrs.mode = mode;
        attrs.gid = gid;
        return set(ino, attrs);
    }
    Result<Attr> set(InodeId ino, const SetAttrs& attrs) {
        return wait<Attr>([&](Done<Attr> done) { vfs->setattr(caller, ino, 0, attrs, done); });
    }
    Status unlink(InodeId dir, const std::string& name) {
        return status([&](StatusDone done) { vfs->unlink(caller, dir, name, done); });
    }
    Status rmdir(InodeId dir, const std::string& name) {
        return status([&](StatusDone done) { vfs->rmdir(caller, dir, name, done); });
    }
    Status rename(InodeId dir, const std::string& name, InodeId to, const std::string& new_name) {
        return status([&](auto done) { vfs->rename(caller, dir, name, to, new_name, 0, done); });
    }
    Status sync(InodeId dir) {
        const HandleId handle =
            *wait<HandleId>([&](auto done) { vfs->opendir(caller, dir, done); });
        return status([&](StatusDone done) { vfs->fsyncdir(caller, handle, done); });
    }
    Status sync_all() {
        return status([&](StatusDone done) { vfs->sync_all(caller, done); });
    }
    Status set_xattr(InodeId ino, const std::string& name, const Bytes& value) {
        return status([&](StatusDone done) { vfs->setxattr(caller, ino, name, value, 0, done); });
    }
    // The names behind the dots, each with its size.
    std::map<std::string, uint64_t> list(InodeId dir) {
        const HandleId handle =
            *wait<HandleId>([&](auto done) { vfs->opendir(caller, dir, done); });
        std::map<std::string, uint64_t> names;
        for (uint64_t cookie = 0;;) {
            const DirPage page = *wait<DirPage>(
                [&](auto done) { vfs->readdirplus(caller, handle, cookie, 32'768, done); });
            for (const DirEntry& entry : page.entries) {
                if (entry.name.starts_with('.')) continue;
                REQUIRE(names.emplace(entry.name, entry.attr ? entry.attr->size : 0).second);
            }
            if (page.at_end) return names;
            cookie = page.entries.back().cookie;
        }
    }
    uint64_t logged() const { return vfs->status().changes_logged; }
};

}  // namespace lumeofs::client_test
