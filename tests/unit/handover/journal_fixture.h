// SPDX-License-Identifier: Apache-2.0
// Crashing: a program on a mount that is restarted after each crash, and a mount of another host.
// A call that fails is noted in `transcript`, so that runs can be compared.
#pragma once

#include <fmt/format.h>
#include <sys/stat.h>

#include "client/mount.h"
#include "common/base/checksum.h"
#include "tests/support/world/guarded_mount.h"
#include "tests/unit/client/namer.h"

namespace lumeofs::client_test {

struct Crashing {
    static constexpr uint32_t kWrite = 1, kUpdate = 2;
    static constexpr Nanos kSetTimesEnd = 1'000'000 * kSecond;  // later times are the cluster's

    struct File {
        InodeId ino;
        HandleId handle = 0;
    };
    template <typename T>
    using Call = std::function<void(Vfs&, const Caller&, Done<T>)>;
    using PlainCall = std::function<void(Vfs&, const Caller&, StatusDone)>;

    explicit Crashing(const ClientOptions& how = default_mount(), size_t metads = 1)
        : cluster(1, metads), host(cluster.servers(), "host", [how](ClientOptions& options) {
              const std::vector<std::string> addresses = options.metads;
              options = how;
              options.metads = addresses;
              options.on_loss = OnLoss::author;
              options.clone_min = 64 << 10;
          }) {
        host.on_start = [this](Vfs& vfs) {
            vfs.set_kernel([this](InodeId ino, const auto&, const Task& done) { sweep(ino, done); },
                           [](InodeId, const auto&, const Task& done) { done(); });
        };
        other.caller.uid = other.caller.gid = 1'000;
        cluster.servers().start(process());
        other.start();
        cluster.run_for(2 * kBeat);  // until both have heard that there is room
        session = status().session;
    }
    sim::Process& process() { return *cluster.servers().of(host.id()); }
    ClientStatus status() { return process().vfs->status(); }

    // --- calls

    // The result is set once the program has its answer.
    template <typename T>
    std::shared_ptr<std::optional<Result<T>>> send(InodeId ino, Call<T> call) {
        auto answer = std::make_shared<std::optional<Result<T>>>();
        const auto request = [=, this](Vfs& vfs, const StatusDone& done) {
            Caller sender = caller;
            sender.request = host.request_id();
            call(vfs, sender, [=, this](const Result<T>& result) {
                if (host.has_died()) return;
                if constexpr (std::is_same_v<T, Opened>) {
                    if (result) host.ledger().opened(result->handle);
                }
                host.ledger().used(ino);
                host.ledger().locks_changed(ino);
                *answer = result;
                done(result.status());
            });
        };
        host.call(request, false, [answer](const Status& status) {
            if (!status.is_ok()) *answer = Result<T>(status);
        });
        return answer;
    }
    template <typename T>
    T call(const char* name, InodeId ino, Call<T> request) {
        ++calls;
        if (hangs) return {};
        const auto answer = send<T>(ino, std::move(request));
        hangs = !cluster.run_until([&] { return answer->has_value(); }, 2 * kMinute);
        if (hangs) note(fmt::format("{} hangs: {}", name, host.state()));
        if (hangs) return {};
        if (**answer) return ***answer;
        note(fmt::format("{} fails: {}", name, (*answer)->status().to_string()));
        error = (*answer)->code();
        return {};
    }
    void run(const char* name, InodeId ino, const PlainCall& request) {
        call<bool>(name, ino, [=](Vfs& vfs, const Caller& as, const Done<bool>& done) {
            request(vfs, as, [=](const Status& got) { got.is_ok() ? done(true) : done(got); });
        });
    }
    void note(const std::string& text) { transcript += fmt::format("call {}: {}\n", calls, text); }
    Errc take_error() { return std::exchange(error, Errc::ok); }

    // --- names
    InodeId made(InodeId ino) { return inodes.insert(ino), ino; }
    InodeId mkdir(InodeId dir, const std::string& name) {
        return made(call<Attr>("mkdir", dir, [=](Vfs& vfs, const Caller& as, Done<Attr> done) {
                        vfs.mkdir(as, dir, name, 0777, std::move(done));
                    }).ino);
    }
    void symlink(InodeId dir, const std::string& name) {
        call<Attr>("symlink", dir, [=](Vfs& vfs, const Caller& as, Done<Attr> done) {
            vfs.symlink(as, dir, name, "target", std::move(done));
        });
    }
    void link(InodeId ino, InodeId dir, const std::string& name) {
        const Attr attr = call<Attr>("link", ino, [=](Vfs& vfs, const Caller& as, Done<Attr> done) {
            vfs.link(as, ino, dir, name, std::move(done));
        });
        note(fmt::format("links {}", attr.nlink));
    }
    void rename(InodeId dir, const std::string& name, InodeId to, const std::string& new_name) {
        run("rename", dir, [=](Vfs& vfs, const Caller& as, StatusDone done) {
            vfs.rename(as, dir, name, to, new_name, 0, std::move(done));
        });
    }
    void unlink(InodeId dir, const std::string& name) {
        run("unlink", dir, [=](Vfs& vfs, const Caller& as, StatusDone done) {
            vfs.unlink(as, dir, name, std::move(done));
        });
    }
    void rmdir(InodeId dir, const std::string& name) {
        run("rmdir", dir, [=](Vfs& vfs, const Caller& as, StatusDone done) {
            vfs.rmdir(as, dir, name, std::move(done));
        });
    }

    // --- attributes
    void set(InodeId ino, const SetAttrs& attrs) {
        call<Attr>("setattr", ino, [=](Vfs& vfs, const Caller& as, Done<Attr> done) {
            vfs.setattr(as, ino, 0, attrs, std::move(done));
        });
    }
    void preserve(InodeId ino, uint32_t mode, Nanos mtime) {
        SetAttrs permissions, times;
        permissions.mode = mode;
        times.mtime = FileTime::of(mtime);
        set(ino, permissions);
        set(ino, times);
    }
    void truncate(InodeId ino, uint64_t size) {
        SetAttrs attrs;
        attrs.size = size;
        set(ino, attrs);
    }
    void add_xattr(InodeId ino) {
        run("setxattr", ino, [=](Vfs& vfs, const Caller& as, StatusDone done) {
            vfs.setxattr(as, ino, "user.a", Bytes{1}, 1 /* XATTR_CREATE */, std::move(done));
        });
    }
    void stat(InodeId ino) {
        note(describe(call<Attr>("getattr", ino, [=](Vfs& vfs, const Caller& as, Done<Attr> done) {
            vfs.getattr(as, ino, 0, std::move(done));
        })));
    }

    // --- files
    File create(InodeId dir, const std::string& name, uint32_t flags = kWrite) {
        const Opened opened =
            call<Opened>("create", dir, [=](Vfs& vfs, const Caller& as, Done<Opened> done) {
                vfs.create(as, dir, name, 0666, flags, std::move(done));
            });
        return {made(opened.attr.ino), opened.handle};
    }
    File open(InodeId ino, uint32_t flags = kUpdate) {
        return {made(ino),
                call<Opened>("open", ino, [=](Vfs& vfs, const Caller& as, Done<Opened> done) {
                    vfs.open(as, ino, flags, std::move(done));
                }).handle};
    }
    static Call<uint64_t> writing(File file, uint64_t offset, const Bytes& bytes) {
        return [=, data = Buffer::copy_of(bytes)](Vfs& vfs, const Caller& as, Done<uint64_t> done) {
            vfs.write(as, file.handle, offset, data, std::move(done));
        };
    }
    void write(File file, uint64_t offset, const Bytes& bytes) {
        call<uint64_t>("write", file.ino, writing(file, offset, bytes));
    }
    void write(File file, uint64_t offset, uint64_t size) {
        write(file, offset, pattern(calls, size));
    }
    static Bytes joined(const ReadData& data) {
        Bytes bytes;
        for (const Buffer& part : data.parts)
            bytes.insert(bytes.end(), part.view().begin(), part.view().end());
        return bytes;
    }
    void read(File file) {
        note(describe(joined(
            call<ReadData>("read", file.ino, [=](Vfs& vfs, const Caller& as, Done<ReadData> done) {
                vfs.read(as, file.handle, 0, kMaxIoBytes, std::move(done));
            }))));
    }
    void fsync(File file, bool data_only = false) {
        run("fsync", file.ino, [=](Vfs& vfs, const Caller& as, StatusDone done) {
            vfs.fsync(as, file.handle, data_only, std::move(done));
        });
    }
    void fallocate(File file, uint32_t mode, DataRange range) {
        run("fallocate", file.ino, [=](Vfs& vfs, const Caller& as, StatusDone done) {
            vfs.fallocate(as, file.handle, mode, range.offset, range.length, std::move(done));
        });
    }
    void copy(File from, File to, uint64_t offset, uint64_t length) {
        const auto request = [=](Vfs& vfs, const Caller& as, Done<uint64_t> done) {
            vfs.copy_file_range(as, from.handle, 0, to.handle, offset, length, std::move(done));
        };
        note(fmt::format("copied {}", call<uint64_t>("copy_file_range", to.ino, request)));
    }
    void lock(File file, LockType type, uint64_t from = 0, uint64_t to = Lock::kEnd) {
        const Lock range{.owner = 1, .type = type, .from = from, .to = to, .pid = caller.pid};
        call<Lock>("lock", file.ino, [=](Vfs& vfs, const Caller& as, Done<Lock> done) {
            vfs.lock(as, file.handle, range, LockWish::once, std::move(done));
        });
    }
    void close(File file) {
        if (mapped.handle == file.handle) write_page_back();
        run("close", file.ino, [=](Vfs& vfs, const Caller& as, StatusDone done) {
            vfs.close_descriptor(as, file.handle, 1, std::move(done));
        });
        const auto is_released = std::make_shared<bool>();
        const auto release = [=, this](Vfs& vfs, const StatusDone& done) {
            vfs.release(file.handle, [](const Status&) {});
            host.ledger().closed(file.handle);
            done(Status());
        };
        host.call(release, true, [=](const Status&) { *is_released = true; });
        if (!hangs) cluster.run_until([&] { return *is_released; });
    }
    InodeId save(InodeId dir, const std::string& name, uint64_t size) {
        const File file = create(dir, name);
        if (size > 0) write(file, 0, size);
        close(file);
        return file.ino;
    }
    void sync() {
        run("sync", kRootInode, [](Vfs& vfs, const Caller& as, StatusDone done) {
            vfs.sync_all(as, std::move(done));
        });
    }
    // Its lease is taken, and the log is empty.
    InodeId private_directory(const std::string& name) {
        const InodeId dir = mkdir(kRootInode, name);
        mkdir(dir, "first");
        sync();
        return dir;
    }

    // --- the kernel's first page of one mapped file

    void store(File file, size_t at, uint8_t value) {
        if (page.empty()) {
            page = joined(call<ReadData>(
                "fault", file.ino, [=](Vfs& vfs, const Caller& as, Done<ReadData> done) {
                    vfs.read_pages(as, file.handle, {0, kBlockSize}, std::move(done));
                }));
            --calls;  // a crash may cause more faults
        }
        mapped = file;
        if (at < page.size()) page[at] = value;
    }
    void start_page_write() {
        if (page.empty()) return;
        const auto request = [this, file = mapped, data = Buffer::copy_of(View(page))](
                                 Vfs& vfs, const StatusDone& done) {
            const auto written = [=, this](const Result<uint64_t>& result) {
                host.ledger().used(file.ino);
                done(result.status());
            };
            vfs.write({}, file.handle, 0, data, written, Append::no, Sync::none, Way::of_page);
        };
        page.clear();
        is_writing_page = true;
        host.call(request, true, [this](const Status& status) {
            if (!status.is_ok()) note("a page is lost: " + status.to_string());
            is_writing_page = false;
        });
    }
    void write_page_back() {
        start_page_write();
        if (!hangs) cluster.run_until([this] { return !is_writing_page; });
    }
    void sweep(InodeId ino, const Task& done) {
        if (host.has_died()) return;
        if (ino == mapped.ino) start_page_write();
        if (ino != mapped.ino || !is_writing_page) return process().loop->post(done);
        process().loop->after(kMillisecond, [=, this] { sweep(ino, done); });
    }

    // --- the other host

    Bytes contents(InodeId ino) {
        const Result<Opened> opened = other.open(ino, OpenMode::kAsStored);
        if (!opened) return {};
        Bytes all;
        for (uint64_t at = 0; at == all.size(); at += kMaxIoBytes) {
            const Result<Bytes> part = other.read(opened->handle, at, kMaxIoBytes);
            if (part) all.insert(all.end(), part->begin(), part->end());
        }
        REQUIRE(other.close(opened->handle).is_ok());
        return all;
    }
    void write_elsewhere(InodeId ino, const Bytes& bytes, uint32_t flags = kWrite) {
        const HandleId handle = other.open(ino, flags)->handle;
        REQUIRE(other.write(handle, 0, bytes).is_ok());
        REQUIRE(other.close(handle).is_ok());
    }
    bool is_locked(InodeId ino, uint64_t at) {
        const HandleId handle = other.open(ino)->handle;
        const Lock byte{.owner = 2, .type = LockType::write, .from = at, .to = at};
        const Result<Lock> taken = other.wait<Lock>(
            [&](auto done) { other.vfs->lock({}, handle, byte, LockWish::once, done); });
        REQUIRE(other.close(handle).is_ok());
        return taken.code() == Errc::again;
    }
    static std::string describe(const Bytes& bytes) {
        return fmt::format("{} bytes {:x}", bytes.size(), checksum_seeded(bytes, 0));
    }
    static std::string describe(const Attr& attr) {
        return fmt::format("mode {:o} links {} size {} flags {:x} mtime {}",
                           attr.mode,
                           attr.nlink,
                           attr.size,
                           attr.flags,
                           attr.mtime.ns() < kSetTimesEnd ? attr.mtime.ns() / kSecond : 0);
    }
    std::string tree(InodeId dir = kRootInode, const std::string& path = "") {
        std::string text;
        for (const auto& [name, size] : other.list(dir)) {
            const Attr attr = *other.find(dir, name);
            const std::string bytes = S_ISREG(attr.mode) ? describe(contents(attr.ino)) : "";
            text += fmt::format("{}/{}: {} {}\n", path, name, describe(attr), bytes);
            if (S_ISDIR(attr.mode)) text += tree(attr.ino, fmt::format("{}/{}", path, name));
        }
        return text;
    }
    Bytes contents(const std::string& path) {
        const Result<Attr> attr = other.wait<Attr>(
            [&](auto done) { other.vfs->resolve_path({}, kRootInode, path, false, done); });
        return attr ? contents(attr->ino) : Bytes();
    }

    Cluster cluster;
    sim::GuardedMount host;
    Namer other{Namer::Unstarted(), cluster, 2, {}};
    Caller caller{.uid = 1'000, .gid = 1'000, .pid = 77, .author = {5, 1'000}};
    uint64_t session = 0;  // the first one
    std::set<InodeId> inodes;

    std::string transcript;
    uint64_t calls = 0;
    Errc error = Errc::ok;
    bool hangs = false;

    File mapped;
    Bytes page;  // dirty
    bool is_writing_page = false;
};

}  // namespace lumeofs::client_test
