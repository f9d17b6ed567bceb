// SPDX-License-Identifier: Apache-2.0
// lumeofs-metad: a metadata server. Wiring only; server.cc is the contents page.
//
// A full disk is no reason to end: the process begins anew and waits for room in start_with_room().
#include <cstdlib>
#include <memory>

#include "common/auth/key_file.h"
#include "common/config/daemon_program.h"
#include "common/env/legacy_data.h"
#include "common/env/service_manager.h"
#include "common/env/side_threads.h"
#include "common/rpc/detour.h"
#include "common/rpc/nng_transport.h"
#include "metad/config.h"
#include "metad/namespace/sqlite/db.h"
#include "metad/server.h"

using namespace lumeofs;

namespace {

constexpr Nanos kLookForRoomEvery = 2 * kSecond;

// With the server or without, as `start` says. Waits as long as the disk has no room for one.
Status start_with_room(const std::function<Status()>& start) {
    Status status = start();
    if (status.code() == Errc::nospc) LFS_LOG(error, "{}", status.text());
    while (status.code() == Errc::nospc) {
        tell_service_manager(status.text());
        if (!pause_daemon(kLookForRoomEvery)) return Status(Errc::intr, "told to end");
        status = start();
    }
    return status;
}

}  // namespace

int main(int argc, char** argv) {
    DaemonProgram program("lumeofs-metad", metad::load_metad_config);
    if (!program.begin(argc, argv)) return program.exit_status();
    const Status supported = refuse_legacy_data(program.fs(), {program.config().data_dir});
    if (!supported.is_ok()) return program.fail(supported);

    metad::Db::tune_library();
    const AuthConfig& login = program.config().auth;
    const auto keys = auth::open_keyring<auth::ClusterKeys>(login.key_file, {Role::metad});
    if (!keys) return program.fail(login.explained(keys.status(), "lumeofs init"));
    if (*keys) (*keys)->optional = login.optional;
    RealLoop loop;
    DetourTransport transport(
        loop, std::make_unique<NngTransport>(loop, *keys), Prng(system_random()));
    SideThreads side(loop);
    HttpCompanion http(loop);
    Status failure;
    auto fail = [&](const Status& why) {
        failure = why;
        loop.stop();
    };
    auto end = [&](const Status& why) {
        const int status = program.fail(why);
        if (why.code() == Errc::nospc) begin_anew(argv);
        return status;
    };
    auto end_now = [&](const Status& why) { std::_Exit(end(why)); };
    metad::MetadEnv env{loop,
                        program.fs(),
                        transport,
                        system_random(),
                        "",
                        false,
                        fail,
                        end_now,
                        &side,
                        &http,
                        *keys};
    std::unique_ptr<metad::MetadServer> server;
    const Status started = start_with_room([&] {
        Status status;
        loop.run_and_wait([&] {
            server = std::make_unique<metad::MetadServer>(env, program.config());
            status = server->start();
            if (!status.is_ok()) server.reset();
        });
        return status;
    });
    if (!started.is_ok()) {
        loop.stop();
        return started.code() == Errc::intr ? kExitOk : program.fail(started);
    }
    LFS_LOG(info,
            "metad {} listens on {}",
            program.config().node_id.value,
            program.config().listen_address());
    StateTeller teller(loop, [&] { return server->state_line(); });
    const auto stop = [&] {
        server->step_aside([&] {
            server->stop();
            loop.stop();
        });
    };
    program.run(loop, stop, [&](const auto& config) { server->set_exports(config.exports); });
    server.reset();
    return failure.is_ok() ? program.end(argv) : end(failure);
}
