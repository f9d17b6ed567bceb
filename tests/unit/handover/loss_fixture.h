// SPDX-License-Identifier: Apache-2.0
// Losing: a mount that loses acknowledged changes in each way, and probes for what follows.
#pragma once

#include "common/base/release.h"
#include "common/wire/footprint.h"
#include "tests/support/world/cluster.h"
#include "tests/unit/handover/fixture.h"
#include "tests/unit/tier.h"

namespace lumeofs::client_test {

inline Release& simulated_release() {
    static Release release{"simulated", kOldestFormat, kNewestFormat};
    return release;
}

// A restart finds no journal.
enum class Cause : uint8_t { restart, conflict, write_back, ended_session, lost_lock };
constexpr Cause kCauses[] = {
    Cause::restart, Cause::conflict, Cause::write_back, Cause::ended_session, Cause::lost_lock};

// All of them in the long tier.
inline std::vector<Cause> causes(Cause in_ci) {
    if (short_or_long(0, 1) == 0) return {in_ci};
    return {std::begin(kCauses), std::end(kCauses)};
}

// The test makes a write-back fail with EFBIG.
inline Errc error_of(Cause cause) { return cause == Cause::write_back ? Errc::fbig : Errc::io; }

constexpr uint64_t kService = 5, kOtherService = 6;
constexpr Author kAuthor{kService, 1000}, kColleague{kService, 1001};
constexpr uint32_t kWriteOnly = 1, kReadWrite = 2;
constexpr uint64_t kPiece = 9'000;

// Results of Losing::refused().
inline const std::string kNoCall, kNewNames = "link rename ";
inline const std::string kEveryCall = "create " + kNewNames + "truncate unlink rmdir ";

struct LossSetup {
    OnLoss on_loss = OnLoss::author;
    uint32_t format = kNewestFormat;
    bool sole_writer = false;
};

// The options of the mount, and the release of its cluster.
struct MountHost {
    explicit MountHost(const LossSetup& setup) { simulated_release().newest_format = setup.format; }
    ~MountHost() { simulated_release().newest_format = kNewestFormat; }
    static ClientOptions mount_options(const LossSetup& setup) {
        ClientOptions options = setup.sole_writer ? deferring(true) : default_mount();
        options.on_loss = setup.on_loss;
        return options;
    }
};

// The root has a good file `data` and the private directory `dir`. The file that loses data is
// called `new`.
struct Losing : MountHost, Succession {
    static constexpr int kProbes = 8;

    explicit Losing(const LossSetup& setup = {})
        : MountHost(setup), Succession(1, 1, mount_options(setup)) {
        start_ledger();
        data = *other.file(kRootInode, "data", 100);
        lock_file = *other.file(kRootInode, "lock", 0);
        for (int i = 0; i < kProbes; ++i) {
            old_files.push_back(*other.file(kRootInode, "old" + std::to_string(i), 10));
            REQUIRE(other.mkdir(kRootInode, "empty" + std::to_string(i)).is_ok());
        }
        cluster.run_for(2 * kBeat);  // until the mount has heard that there is room
        dir = private_directory("dir");
    }
    InodeId private_directory(const std::string& name) {
        const InodeId ino = as(kAuthor).mkdir(kRootInode, name)->ino;
        REQUIRE(mount->mkdir(ino, "first").is_ok());  // takes the lease
        REQUIRE(mount->turn([&] { return mount->logged() == 0; }));
        return ino;
    }

    // --- calls
    Namer& as(const Author& who) {
        const auto pid = static_cast<int32_t>(who.group * 10'000 + who.uid + 1);
        mount->caller = {.uid = who.uid, .gid = who.uid, .pid = pid, .author = who};
        return *mount;
    }
    Opened create(InodeId in, const std::string& name, uint32_t flags) {
        const Result<Opened> opened = mount->wait<Opened>(
            [&](auto done) { mount->vfs->create(mount->caller, in, name, 0644, flags, done); });
        REQUIRE(opened.is_ok());
        ledger->opened(opened->handle);
        return *opened;
    }
    HandleId create_new(InodeId in, uint32_t flags) {
        const Opened opened = create(in, "new", flags);
        parent = in;
        file = opened.attr.ino;
        return opened.handle;
    }
    void append(HandleId handle, uint64_t offset = 0) {
        REQUIRE(mount->write(handle, offset, pattern(1, kPiece)).is_ok());
    }
    Errc close(HandleId handle) {
        const Errc code = mount->close(handle).code();
        ledger->closed(handle);
        return code;
    }
    void accept(uint32_t uid) { mount->vfs->parts().losses().accept(uid); }
    Errc unmount() {
        ledger.reset();
        return mount->status([&](auto done) { mount->vfs->stop(kMinute, done); }).code();
    }
    ClientStatus status() const { return mount->vfs->status(); }

    // --- faults
    void isolate(bool is_isolated = true) {
        sim::SimNetwork& network = cluster.network;
        for (const auto& server : cluster.servers().processes()) {
            for (const auto& [from, to] :
                 {std::pair(mount->id, server->id), std::pair(server->id, mount->id)})
                is_isolated ? network.block(from, to) : network.unblock(from, to);
        }
    }
    void block_chunkds() {  // until isolate(false)
        sim::Cluster& servers = cluster.servers();
        for (size_t i = 0; i < servers.chunkds(); ++i)
            cluster.network.block(mount->id, servers.chunkd(i).id);
    }
    void restart() {
        mount = resumed(crash());
        start_ledger();
    }
    void replace_client(const std::function<void(wire::SavedClientT&)>& edit = [](auto&) {}) {
        wire::SavedClientT state = suspend();
        edit(state);
        ledger.reset();
        mount = resumed(state);
        start_ledger();
    }
    // Makes the leader refuse the commits of a file, or the creations in a directory.
    void spoil(InodeId ino) {
        cluster.traffic.rewrite = [ino](wire::MutationT& mutation) {
            const auto spoil_one = [ino](wire::MutationOpUnion& op) {
                auto* commit = op.AsCommitWrite();
                if (commit != nullptr && commit->ino == ino.value) commit->size = UINT64_MAX;
                auto* make = op.AsMake();
                if (make != nullptr && make->parent == ino.value) make->name = "/";
            };
            spoil_one(mutation.op);
            if (!mutation.batch) return;
            for (const auto& logged : mutation.batch->ops) spoil_one(logged->op);
        };
    }
    HandleId take_lock(Namer& user) const {
        const HandleId handle = user.open(lock_file)->handle;
        const Lock all{.owner = 1, .type = LockType::write, .pid = kHolder};
        REQUIRE(user.wait<Lock>(
                        [&](auto done) { user.vfs->lock({}, handle, all, LockWish::wait, done); })
                    .is_ok());
        return handle;
    }
    // The calls of `change` return, and their effect on `ino` is lost.
    void lose(Cause cause, InodeId ino, const Task& change) {
        const auto losses = [this] { return status().writes_lost + status().changes_lost; };
        const uint64_t before = losses();
        const HandleId lock = cause == Cause::lost_lock ? take_lock(*mount) : 0;
        cause == Cause::write_back ? spoil(ino) : isolate();
        change();
        if (cause == Cause::lost_lock) {
            mount->vfs->release(lock, [](const Status&) {});  // so it may have guarded anything
            REQUIRE(other.close(take_lock(other)).is_ok());
        }
        if (cause == Cause::restart) return restart();
        if (cause == Cause::ended_session) mount->lose_session();
        if (cause == Cause::conflict)
            REQUIRE((ino == dir ? other.mkdir(dir, "new") : other.set_mode(ino, 0600)).is_ok());
        isolate(false);
        REQUIRE(mount->turn([&] { return losses() > before; }));
        cluster.traffic.rewrite = nullptr;
    }
    // Until recovery copies and marks are in the cluster, and a crashed client's leases are over.
    void settle() {
        REQUIRE(mount->turn([&] {
            const ClientStatus now = status();
            return now.lease_valid && now.changes_logged + now.recovery_pending == 0;
        }));
        cluster.run_for(kClientLease + 2 * kSecond);
    }

    // --- losses
    void lose_name(Cause cause, const Author& who = kAuthor) {
        lose(cause, dir, [&] { REQUIRE(as(who).mkdir(dir, "new").is_ok()); });
        settle();
    }
    // `program > dir/new` has ended, and only the creation was committed.
    void lose_closed_file(
        Cause cause, const Task& also = [] {}) {
        as(kAuthor);
        const HandleId handle = create_new(dir, kWriteOnly);
        REQUIRE(mount->sync(dir).is_ok());
        lose(cause, file, [&] {
            append(handle);
            REQUIRE(close(handle) == Errc::ok);
            also();
        });
    }
    // A program has `new` open, and has lost the second of two writes.
    HandleId lose_open_file(Cause cause, uint32_t flags) {
        as(kAuthor);
        const HandleId handle = create_new(kRootInode, flags);
        append(handle);
        REQUIRE(mount->sync_all().is_ok());
        lose(cause, file, [&] { append(handle, kPiece); });
        as(kAuthor);
        return handle;
    }
    // `program > new` has not synced, and has lost the second of two writes.
    HandleId lose_output(
        Cause cause, const Task& between = [] {}) {
        as(kAuthor);
        const HandleId handle = create_new(kRootInode, kWriteOnly);
        append(handle);
        cluster.run_for(kDirtyAgeMax);
        between();
        append(handle);  // takes the lease again, if need be
        lose(cause, file, [&] { append(handle, kPiece); });
        as(kAuthor);
        return handle;
    }
    // As lose_open_file(), with a program that is not fenced, and has closed the file.
    void mark(Cause cause) {
        REQUIRE(close(lose_open_file(cause, kReadWrite)) == error_of(cause));
        settle();
    }

    // --- probes
    // The kinds of call that fail for `who` on files from before the loss.
    std::string refused(const Author& who) {
        REQUIRE(probes < old_files.size());
        const std::string n = std::to_string(probes);
        const InodeId ino = old_files[probes];
        std::string calls, name = "old" + n;
        const auto attempt = [&](const std::string& call, Errc code) {
            if (code != Errc::ok) calls += call + (code == Errc::io ? " " : "(not EIO) ");
            return code == Errc::ok;
        };
        Namer& user = as(who);
        attempt("create", user.mkdir(kRootInode, "made" + std::to_string(++made)).code());
        attempt("link", user.link(ino, kRootInode, "link" + n).code());
        if (attempt("rename", user.rename(kRootInode, name, kRootInode, "moved" + n).code()))
            name = "moved" + n;
        attempt("truncate", user.truncate(ino, 1).code());
        attempt("unlink", user.unlink(kRootInode, name).code());
        attempt("rmdir", user.rmdir(kRootInode, "empty" + n).code());
        if (calls == kEveryCall) {
            CHECK(other.lookup(name)->size == 10);
        } else {
            ++probes;
        }
        return calls;
    }
    void check_marked(Namer& user, Errc error = Errc::io) {
        const auto exchange = [&](InodeId a, const char* name_a, InodeId b, const char* name_b) {
            return user.status([&](auto done) {
                user.vfs->rename(user.caller, a, name_a, b, name_b, wire::kRenameExchange, done);
            });
        };
        CHECK(user.rename(parent, "new", kRootInode, "data").code() == error);
        CHECK(user.rename(parent, "new", parent, "final").code() == error);
        CHECK(user.link(file, parent, "final").code() == error);
        CHECK(exchange(parent, "new", kRootInode, "data").code() == error);
        CHECK(exchange(kRootInode, "data", parent, "new").code() == error);
        CHECK(other.lookup("data")->ino == data);
    }
    Errc publish(Namer& user) { return user.rename(parent, "new", kRootInode, "data").code(); }
    void rewrite(Namer& user, uint32_t how = OpenMode::kTruncate) {
        const Result<Opened> opened = user.open(file, kWriteOnly | how);
        REQUIRE(opened.is_ok());
        REQUIRE(user.write(opened->handle, 0, pattern(2, 50)).is_ok());
        REQUIRE(user.close(opened->handle).is_ok());
    }
    // Without a time, it sets the present one.
    Errc touch(Namer& user, std::optional<FileTime> mtime = {}) {
        SetAttrs attrs;
        attrs.mtime = mtime;
        attrs.mtime_now = !mtime;
        return user.set(file, attrs).code();
    }

    InodeId data, lock_file, dir, parent, file;
    std::vector<InodeId> old_files;
    size_t probes = 0, made = 0;
};

}  // namespace lumeofs::client_test
