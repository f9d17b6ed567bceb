// SPDX-License-Identifier: Apache-2.0
// lumeofs-metad: a metadata server. Wiring only; server.cc is the contents page.
//
// A full disk is no reason to end, and neither is one that is mounted over the data directory: the
// process begins anew, and waits in start_when_possible() if it must.
#include <cstdlib>
#include <memory>

#include "common/auth/certificate.h"
#include "common/auth/key_file.h"
#include "common/config/daemon_program.h"
#include "common/env/legacy_data.h"
#include "common/env/own_addresses.h"
#include "common/env/service_manager.h"
#include "common/env/side_threads.h"
#include "common/rpc/detour.h"
#include "common/rpc/nng_transport.h"
#include "metad/namespace/sqlite/db.h"
#include "metad/replica.h"
#include "metad/start_notice.h"

using namespace lumeofs;

namespace {

constexpr Nanos kLookAtDiskEvery = kSecond;
constexpr Nanos kBackupPatience = 2 * kSecond;

Result<Hosts> await_network(const metad::MetadConfig& config) {
    std::vector<std::string> metads;
    for (const metad::PeerConfig& peer : config.peers) metads.push_back(peer.address);
    return await_own_addresses(config.address, metads);
}

// A backup directory may hang, and a clean stop would wait for it. `then` hears whether it does.
void await_backups(Loop& loop,
                   metad::MetadServer& server,
                   Nanos until,
                   const std::function<void(bool hangs)>& then) {
    bool writes = false;
    for (uint32_t group = 0; group <= kLastGroup; ++group)
        writes |= server.replica(group) && server.replica(group)->writes_backup();
    if (!writes || loop.now() >= until) return then(writes);
    loop.after(kRaftTick, [=, &loop, &server] { await_backups(loop, server, until, then); });
}

// Without a clean stop the metad recovers as after a crash, which loses nothing.
void stop_server(RealLoop& loop, metad::MetadServer& server, const std::function<int()>& end) {
    server.step_aside([=, &loop, &server] {
        await_backups(loop, server, loop.now() + kBackupPatience, [=, &loop, &server](bool hangs) {
            if (hangs) {
                LFS_LOG(warn, "the backup directory does not respond: exiting without waiting");
                std::_Exit(end());
            }
            server.stop();
            loop.stop();
        });
    });
}

void stop_when_free(RealLoop& loop, metad::MetadServer& server, const std::function<int()>& end) {
    server.await_mounts(claim_shutdown_wait(), [&, end] { stop_server(loop, server, end); });
}

Result<std::shared_ptr<auth::ClusterKeys>> open_keys(const AuthConfig& login) {
    auto keys = auth::open_keyring<auth::ClusterKeys>(login.key_file, {Role::metad});
    if (!keys) return login.explained(keys.status(), "lumeofs init");
    if (*keys) (*keys)->optional = login.optional;
    return keys;
}

std::shared_ptr<EncryptionGate> open_encryption_gate(const metad::MetadConfig& config) {
    auto gate =
        std::make_shared<EncryptionGate>(metad_name(config.node_id), config.require_encryption);
    gate->inspect_host(config.auth.key_file, config.log.file);
    return gate;
}

// Waits as long as the disk has no room, or is not the right one.
Status start_when_possible(const metad::MetadEnv& env,
                           RealLoop& loop,
                           const metad::MetadConfig& config,
                           std::unique_ptr<metad::MetadServer>* server) {
    metad::StartNotice notice(env, config);
    Status status;
    for (std::string told;;) {
        loop.run_and_wait([&] {
            *server = std::make_unique<metad::MetadServer>(env, config);
            status = (*server)->start([&notice] { notice.remove(); });
            if (!status.is_ok()) server->reset();
        });
        if (status.code() != Errc::nospc && status.code() != Errc::again) break;
        if (told != status.text()) LFS_LOG(error, "waiting: {}", status.text());
        told = status.text();
        loop.run_and_wait([&] { notice.show(told); });
        tell_service_manager("waiting: " + told);
        if (pause_daemon(kLookAtDiskEvery)) continue;
        status = Status(Errc::intr, "told to end");
        break;
    }
    loop.run_and_wait([&notice] { notice.remove(); });
    if (status.is_ok())
        LFS_LOG(info, "metad {} listens on {}", config.node_id.value, config.listen_address());
    return status;
}

}  // namespace

int main(int argc, char** argv) {
    DaemonProgram program("lumeofs-metad", metad::load_metad_config, [](const auto& config) {
        return auth::check_daemon_files(Role::metad, config.auth.key_file, config.auth.tls_files);
    });
    if (!program.begin(argc, argv)) return program.exit_status();
    if (!program.config().remark.empty()) LFS_LOG(warn, "{}", program.config().remark);
    const Status supported = refuse_legacy_data(program.fs(), {program.config().data_dir});
    if (!supported.is_ok()) return program.fail(supported);

    metad::Db::tune_library();
    const auto keys = open_keys(program.config().auth);
    if (!keys) return program.fail(keys.status());
    const Result<Hosts> own = await_network(program.config());
    if (!own) return kExitOk;  // a signal has ended the wait
    GuardedFiles& files = program.guard_files(program.config().data_dir);
    RealLoop loop;
    auto wires = std::make_unique<NngTransport>(loop, *keys);
    wires->use_own_addresses(program.config().address, *own);
    DetourTransport transport(loop, std::move(wires), Prng(system_random()));
    SideThreads side(loop);
    HttpCompanion http(loop);
    http.hosts = *own;
    Status failure;
    auto end = [&](const Status& why) {
        const int status = program.fail(why);
        if (why.code() == Errc::nospc || files.was_replaced()) begin_anew(argv);
        return status;
    };
    auto end_now = [&](const Status& why) { std::_Exit(end(why)); };
    auto fail = [&](const Status& why) {
        if (files.was_replaced()) end_now(why);  // SQLite is not guarded, so it is not closed
        failure = why;
        loop.stop();
    };
    metad::MetadEnv env{
        loop, files, transport, system_random(), "", false, fail, end_now, &side, &http, *keys};
    env.encryption = open_encryption_gate(program.config());
    std::unique_ptr<metad::MetadServer> server;
    const Status started = start_when_possible(env, loop, program.config(), &server);
    if (!started.is_ok()) {
        loop.stop();
        return started.code() == Errc::intr ? kExitOk : end(started);
    }
    StateTeller teller(loop, [&] { return server->state_line(); });
    const auto check_directory = [&] {
        if (const Status same = files.check_all(); !same.is_ok()) end_now(same);
    };
    Timer watch(loop);
    loop.run_and_wait([&] { watch.repeat(kLookAtDiskEvery, check_directory); });
    const auto stop = [&] {
        if (!files.check_all().is_ok()) std::_Exit(program.end(argv));
        stop_when_free(loop, *server, [&] { return program.end(argv); });
    };
    program.run(loop, stop, [&](const auto& config) { server->set_exports(config.exports); });
    server.reset();
    return failure.is_ok() ? program.end(argv) : end(failure);
}
