// SPDX-License-Identifier: Apache-2.0
// Succession: a mount that passes from one client to the next, beside a mount of another host.
// It plays the kernel and the guard.
#pragma once

#include <cstdlib>
#include <memory>
#include <string>
#include <vector>

#include "client/crash_ledger.h"
#include "client/drain.h"
#include "client/mount.h"
#include "client/state_transfer.h"
#include "tests/unit/client/namer.h"

namespace lumeofs::client_test {

constexpr int32_t kHolder = 77, kBystander = 88;
inline const Bytes kOneByte{1};

struct Succession {
    explicit Succession(uint64_t seed = 1, size_t metads = 1, ClientOptions how = deferring(true))
        : options(std::move(how)), cluster(seed, metads) {
        options.is_dying = [](int32_t pid) { return is_unidentified(pid); };
        mount = new_client();
        mount->start();
        other.start();
    }
    std::unique_ptr<Namer> new_client() {
        auto client =
            std::make_unique<Namer>(Namer::Unstarted(), cluster, cluster.last_client, options);
        client->caller.pid = kBystander;
        const auto sweep = [this, raw = client.get()](InodeId, const auto&, const Task& done) {
            if (page.empty()) return raw->loop.post(done);
            const Buffer bytes = Buffer::copy_of(View(std::exchange(page, {})));
            const auto written = [this, done](const Result<uint64_t>& result) {
                page_written = result.code();
                done();
            };
            raw->vfs->write({}, mapped, 0, bytes, written, Append::no, Sync::none, Way::of_page);
        };
        client->vfs->set_kernel(sweep, [](InodeId, const auto&, const Task& done) { done(); });
        return client;
    }
    // A program stores into the first byte of a mapping.
    void store(HandleId handle, uint8_t value) {
        const Result<ReadData> read = mount->wait<ReadData>([&](auto done) {
            mount->vfs->read_pages({}, handle, {0, kBlockSize}, done);
        });
        REQUIRE(read.is_ok());
        page.assign(read->parts.at(0).data(), read->parts.at(0).data() + kBlockSize);
        page[0] = value;
        mapped = handle;
        if (ledger) ledger->used(mount->vfs->parts().handle(handle)->ino);
    }
    Bytes elsewhere(InodeId ino) {
        const HandleId handle = other.open(ino, 0)->handle;
        Bytes all = *other.read(handle, 0, 1 << 20);
        REQUIRE(other.close(handle).is_ok());
        return all;
    }
    std::unique_ptr<Namer> resumed(const wire::SavedClientT& state, Errc expected = Errc::ok) {
        std::unique_ptr<Namer> next = new_client();
        StateTransfer transfer(*next->vfs);
        transfer.resume(state);
        REQUIRE(next->turn([&] { return transfer.outcome().has_value(); }));
        REQUIRE(transfer.outcome()->code() == expected);
        return next;
    }

    // --- live upgrade
    wire::SavedClientT suspend() {
        Drain drain(*mount->vfs);
        drain.prepare();
        REQUIRE(mount->turn([&] { return drain.is_prepared(); }));
        for (const Nanos until = cluster.now() + kMinute; !drain.step().empty();) {
            REQUIRE(cluster.now() < until);
            cluster.run_for(kMillisecond);
        }
        wire::SavedMountT state;
        state.client = std::make_unique<wire::SavedClientT>(StateTransfer(*mount->vfs).save());
        mount->loop.pause();
        return std::move(*wire::decode_saved_mount(wire::encode_local(state))->client);
    }
    void upgrade() { mount = resumed(suspend()); }
    void take_back() {
        StateTransfer(*mount->vfs).take_back();
        Drain(*mount->vfs).cancel();
        mount->loop.resume();
    }

    // --- crash
    void start_ledger() {
        records.clear();
        ledger = std::make_unique<CrashLedger>(mount->loop, *mount->vfs, [this](size_t count) {
            if (count > records_max) return std::span<CrashLedger::Record>();
            records.resize(count);
            return std::span(records);
        });
    }
    Opened recorded(const std::string& name) {
        Opened file = *mount->open(mount->written(name, pattern(1, 100'000)));
        REQUIRE(mount->fsync(file.handle).is_ok());
        ledger->opened(file.handle);
        ledger->used(file.attr.ino);
        return file;
    }
    wire::SavedClientT crash() {
        ledger.reset();
        mount.reset();
        return std::move(*CrashLedger::read(records));
    }
    Errc sync_all() {
        return mount->status([&](auto done) { mount->vfs->sync_all({}, done); }).code();
    }

    ClientOptions options;  // of `mount` and its successors
    Cluster cluster;
    Namer other{Namer::Unstarted(), cluster, 2, {}};
    std::unique_ptr<Namer> mount;
    Bytes page;  // dirty in the kernel
    HandleId mapped = 0;
    std::optional<Errc> page_written;
    std::vector<CrashLedger::Record> records;
    size_t records_max = SIZE_MAX;
    std::unique_ptr<CrashLedger> ledger;
};

}  // namespace lumeofs::client_test
