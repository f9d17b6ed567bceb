// SPDX-License-Identifier: Apache-2.0
// A database on a disk that others have filled to the last byte [20].
#include "common/base/log.h"
#include "common/env/ballasted_files.h"
#include "tests/support/world/sim_disk.h"
#include "tests/support/world/sim_sqlite_vfs.h"
#include "tests/unit/metad/namespace/fixture.h"

namespace lumeofs::metad {
namespace {

struct Full {
    static constexpr uint64_t kBallast = 8 << 20;

    Full() {
        set_log_hook([](LogLevel, std::string_view) {});
        REQUIRE(files.open_ballast().is_ok());
        REQUIRE(files.fill(kBallast).is_ok());
        REQUIRE(disk.make_dirs("/data").is_ok());
        machine = std::make_unique<Machine>(options());
        machine->boot();
        machine->as = machine->session();
        fill_up();
    }
    ~Full() { set_log_hook({}); }
    StateMachineOptions options() {
        StateMachineOptions options;
        options.path = "/data/meta.db";
        options.vfs = sqlite.name();
        options.files = &files;
        options.make_room = [this](uint64_t bytes) { return files.make_room(bytes); };
        options.commands_per_commit = 8;
        options.on_failure = [this](const Status& why) { failure = why; };
        return options;
    }
    // Space that is given back to the file system is taken at once.
    void fill_up() { disk.set_capacity(disk.used_bytes()); }

    sim::SimDisk disk;
    sim::SimSqliteVfs sqlite{"room-test", disk, 1};
    BallastedFiles files{disk, "/ballast"};
    Status failure;
    std::unique_ptr<Machine> machine;
};

}  // namespace

TEST_CASE("on a disk that others filled names come and go for ever, and so do checkpoints") {
    Full f;
    for (int round = 0; round < 40; ++round) {
        for (int i = 0; i < 50; ++i) {
            const std::string name = "f" + std::to_string(i);
            f.machine->write_inline(f.machine->file(kRoot, name), 0, std::string(2000, 'x'));
            f.fill_up();
        }
        REQUIRE(f.machine->sm->checkpoint_now().is_ok());
        f.fill_up();
        for (int i = 0; i < 50; ++i) {
            REQUIRE(f.machine->unlink(kRoot, "f" + std::to_string(i)).errc == 0);
        }
        while (f.machine->sm->cleanup_pending()) f.machine->cleanup();
    }
    CHECK(f.failure.is_ok());
    CHECK(f.files.held() > Full::kBallast / 2);
    f.machine->check();
}

TEST_CASE("a database without any room left says nospc, and begins anew when there is some") {
    Full f;
    f.disk.set_capacity(0);
    int made = 0;
    const auto write = [&] {
        wire::ApplyOpenSessionT op;
        op.client_id_high = op.client_id_low = static_cast<uint64_t>(100 + ++made);
        op.host = std::string(2000, 'x');
        const Bytes command = f.machine->encode_command(std::move(op));
        const auto replies =
            f.machine->sm->apply(LogIndex{f.machine->sm->applied().value + 1}, {View(command)});
        if (replies) f.machine->log.push_back(command);
    };
    for (int i = 0; i < 3000 && f.failure.is_ok(); ++i) write();
    CHECK(f.failure.code() == Errc::nospc);
    f.machine->sm.reset();
    f.disk.set_capacity(uint64_t{1} << 30);
    REQUIRE(f.files.fill(Full::kBallast).is_ok());
    f.failure = Status();
    f.machine->open();
    const uint64_t applied = f.machine->sm->applied().value;
    REQUIRE(applied <= f.machine->log.size());
    for (uint64_t at = applied; at < f.machine->log.size(); ++at) {
        const Bytes& command = f.machine->log[at];
        REQUIRE(f.machine->sm->apply(LogIndex{at + 1}, {View(command)}).is_ok());
    }
    CHECK(f.failure.is_ok());
    f.machine->check();
}

}  // namespace lumeofs::metad
