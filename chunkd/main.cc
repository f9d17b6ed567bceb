// SPDX-License-Identifier: Apache-2.0
// lumeofs-chunkd: a chunk server. Wiring only; server.cc is the contents page.
#include <memory>

#include "chunkd/encryption_wait.h"
#include "chunkd/server.h"
#include "common/auth/certificate.h"
#include "common/auth/key_file.h"
#include "common/coding/code.h"
#include "common/config/daemon_program.h"
#include "common/env/boot_id.h"
#include "common/env/legacy_data.h"
#include "common/env/own_addresses.h"
#include "common/env/service_manager.h"
#include "common/rpc/detour.h"
#include "common/rpc/nng_transport.h"

using namespace lumeofs;

// Also serves -check-config, which must fail where a start would.
static Result<chunkd::ChunkdConfig> load_usable_config(FileSystem& fs, const std::string& path) {
    LFS_TRY(coding::check_backend());
    return chunkd::load_chunkd_config(fs, path);
}

// For -check-files. A reload must not look names up, so load_usable_config() cannot do this.
static Status check_can_start(const chunkd::ChunkdConfig& config) {
    LFS_TRY(check_advertised(config.address, config.masters));
    return auth::check_daemon_files(Role::chunkd, config.auth.key_file, config.auth.tls_files);
}

static Result<Hosts> await_network(const chunkd::ChunkdConfig& config) {
    LFS_TRY(check_advertised(config.address, config.masters));
    return await_own_addresses(config.address, config.masters);
}

int main(int argc, char** argv) {
    DaemonProgram program("lumeofs-chunkd", load_usable_config, check_can_start);
    if (!program.begin(argc, argv)) return program.exit_status();
    GuardedFiles& guarded = program.guard_files();
    StartupFiles files(guarded, program.config().data_dirs);
    const Status supported = refuse_legacy_data(files, program.config().data_dirs);
    if (!supported.is_ok()) return program.fail(supported);

    const AuthConfig& login = program.config().auth;
    const auto keys = auth::open_keyring<auth::TokenKeys>(
        login.key_file, {Role::chunkd}, program.config().node_id);
    if (!keys) return program.fail(login.explained(keys.status(), "lumeofs join"));
    if (*keys) (*keys)->optional = login.optional;
    const Result<Hosts> own = await_network(program.config());
    if (!own) return own.code() == Errc::intr ? kExitOk : program.fail(own.status());
    const auto gate = chunkd::await_encryption(program.config(), files);
    if (!gate) return kExitOk;  // a signal has ended the wait
    RealLoop loop;
    auto wires = std::make_unique<NngTransport>(loop, *keys);
    wires->use_own_addresses(program.config().address, *own);
    DetourTransport transport(loop, std::move(wires), Prng(system_random()));
    auto fail = [&](const Status& why) {
        program.fail(why);
        loop.stop();
    };
    if (!program.config().remark.empty()) LFS_LOG(warn, "{}", program.config().remark);
    HttpCompanion http(loop);
    http.hosts = *own;
    chunkd::ChunkdEnv env{loop, files, transport, system_random(), fail, &http, *keys, *gate};
    chunkd::ChunkdConfig config = program.config();
    config.boot_id = kernel_boot_id();
    auto server = std::make_unique<chunkd::ChunkdServer>(env, config);
    Status started;
    loop.run_and_wait([&] { started = server->start(); });
    files.end_startup();
    if (!started.is_ok()) {
        loop.run_and_wait([&] { server.reset(); });
        loop.stop();
        const int status = program.fail(started);
        if (guarded.was_replaced()) begin_anew(argv);
        return status;
    }
    StateTeller teller(loop,
                       [&] { return server->serving() ? "serving" : "waiting for a leader"; });
    LFS_LOG(info,
            "chunkd {} listens on {}",
            program.config().node_id.value,
            program.config().listen_address());
    // Without a store it writes nothing, so nothing else would notice that its disks have come.
    Timer watch(loop);
    const auto check_directories = [&] {
        if (server->store() != nullptr) return watch.stop();
        if (const Status same = guarded.check_all(); !same.is_ok()) fail(same);
    };
    loop.run_and_wait([&] { watch.repeat(kSecond, check_directories); });
    program.run(loop, [&] {
        server->await_mounts(claim_shutdown_wait(), [&] { server->stop([&] { loop.stop(); }); });
    });
    server.reset();
    if (program.exit_status() == kExitFailure && guarded.was_replaced()) begin_anew(argv);
    return program.end(argv);
}
