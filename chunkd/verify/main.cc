// SPDX-License-Identifier: Apache-2.0
// lumeofs-chunkd-verify: reads every block that the chunkds of this host hold. One that runs is
// asked to do it, and mends what is bad. The disks of one that does not are read here, under its
// lock. Exit status: 0 all is good; 1 bad blocks, or an error; 64 wrong arguments.
#include <cstdio>

#include "chunkd/server.h"
#include "common/admin/admin_client.h"
#include "common/auth/key_file.h"
#include "common/base/version.h"
#include "common/base/words.h"
#include "common/config/command_line.h"
#include "common/env/daemon.h"
#include "common/env/legacy_data.h"
#include "common/env/page_cache.h"
#include "common/env/posix_file_system.h"
#include "common/rpc/nng_transport.h"

using namespace lumeofs;

namespace {

constexpr const char* kConfigurations = "/etc/lumeofs";
constexpr const char* kUsage =
    "usage: lumeofs-chunkd-verify [--checksum] [-config FILE.json]...\n"
    "Without -config, verifies every chunk server configured in /etc/lumeofs.\n";

struct Found {
    uint64_t chunks = 0, bad = 0, repaired = 0;
};

Result<Found> read_disks(FileSystem& fs, const chunkd::ChunkdConfig& config) {
    for (const std::string& dir : config.data_dirs) {
        LFS_ASSIGN(const bool used, fs.exists(dir + "/store"));
        if (!used) return Status(Errc::noent, dir + " holds no chunks: is its disk mounted?");
        const std::string index = dir + "/store/index/";  // the other files are read directly
        if (const auto names = fs.list(index)) {
            for (const std::string& name : *names) drop_page_cache(index + name);
        }
    }
    RealLoop loop;
    NngTransport unused(loop);
    const auto read = [&]() -> Result<Found> {
        chunkd::ChunkdEnv env{loop, fs, unused, system_random(), {}};
        env.encryption = std::make_shared<EncryptionGate>(chunkd_name(config.node_id),
                                                          config.require_encryption);
        chunkd::ChunkdServer server(env, config);
        LFS_TRY(server.open_disks());
        store::ChunkStore* store = server.store();
        if (store == nullptr) return Status(Errc::noent, "it belongs to no cluster");
        Found found{store->chunk_count()};
        store->scrub_anew();
        while (store->scrub_rounds() == 0) found.bad += store->scrub(kBlocksPerChunk).size();
        for (const store::DiskInfo& disk : store->disks()) {
            if (disk.state != store::DiskState::ok)
                return Status(Errc::io, disk.dir + ": " + disk.reason);
        }
        return found;
    };
    Result<Found> found = Errc::canceled;
    loop.run_and_wait([&] { found = read(); });
    loop.stop();
    return found;
}

Result<Found> verify(FileSystem& fs, const chunkd::ChunkdConfig& config) {
    LFS_TRY(refuse_legacy_data(fs, config.data_dirs));
    LFS_ASSIGN(
        const auto keys,
        auth::open_keyring<auth::TokenKeys>(config.auth.key_file, {Role::chunkd}, config.node_id));
    AdminClient admin(
        {config.listen_address()}, keys ? std::optional(keys->own_admin()) : std::nullopt, true);
    ApiAnswer answer = admin.ask(config.listen_address(), {"POST", "/verify/all"});
    if (answer.error_code() == "unreachable") return read_disks(fs, config);
    // Once more when it is done: the last bad blocks are being mended then.
    for (bool runs = true; runs && answer.is_ok();) {
        runs = answer.json["state"].text() == "running";
        if (!pause_daemon(kSecond / 4))
            return Status(Errc::intr, "interrupted; the chunk server continues the scrub");
        answer = admin.ask(config.listen_address(), {"GET", "/verify/status"});
    }
    if (!answer.is_ok()) return Status(Errc::io, answer.error_text());
    const Json& round = answer.json;
    if (round["state"].text() == "idle")
        return Status(Errc::io, "it was restarted during the scrub");
    if (!round["why"].is_null()) return Status(Errc::io, round["why"].text());
    return Found{round["done"].number(), round["bad_blocks"].number(), round["repaired"].number()};
}

bool is_good(FileSystem& fs, const std::string& file) {
    const auto config = chunkd::load_chunkd_config(fs, file);
    const Result<Found> found = config ? verify(fs, *config) : config.status();
    const std::string name = config ? chunkd_name(config->node_id) : file;
    if (!found) {
        fmt::print(stderr, "lumeofs-chunkd-verify: {}: {}\n", name, found.status().text());
        return false;
    }
    fmt::print("{}: {}, {}, {} repaired\n",
               name,
               count_text(found->chunks, "chunk"),
               count_text(found->bad, "bad block"),
               found->repaired);
    return found->bad == 0;
}

}  // namespace

int main(int argc, char** argv) {
    const CommandLine given = read_command_line(
        {"lumeofs-chunkd-verify",
         "Verify every block of this host's chunk servers",
         {{"-config=FILE", "Verify this server; may be repeated (default: all in /etc/lumeofs)"},
          {"--checksum", "Verify checksums, which is always done"}},
         project_version()},
        argc,
        argv);
    if (given.exit_status >= 0) return given.exit_status;
    PosixFileSystem fs;
    std::vector<std::string> files = given.all("-config");
    if (const auto names = fs.list(kConfigurations); names && files.empty()) {
        for (const std::string& name : *names) {
            const std::string file = fmt::format("{}/{}", kConfigurations, name);
            if (name.ends_with(".json") && chunkd::load_chunkd_config(fs, file))
                files.push_back(file);
        }
    }
    if (files.empty()) {
        std::fputs(kUsage, stderr);
        return kExitUsage;
    }
    bool good = true;
    for (const std::string& file : files) good &= is_good(fs, file);
    return good ? kExitOk : kExitFailure;
}
