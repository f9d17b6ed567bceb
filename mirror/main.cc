// SPDX-License-Identifier: Apache-2.0
// lumeofs-mirror: the daemon, and the commands of `lumeofs mirror` that need both sites.
// Wiring only. It keeps nothing, so it may be killed at any moment.
#include <signal.h>
#include <unistd.h>

#include <cstdio>

#include "common/base/quantities.h"
#include "common/base/version.h"
#include "common/base/volume_words.h"
#include "common/config/command_line.h"
#include "common/env/await.h"
#include "common/env/daemon.h"
#include "common/env/idle_memory.h"
#include "common/rpc/detour.h"
#include "common/rpc/nng_transport.h"
#include "mirror/reunion.h"
#include "mirror/rounds.h"
#include "mirror/settings.h"

using namespace lumeofs;
using namespace lumeofs::mirror;

namespace {

constexpr int kExitConfig = 78;
constexpr Nanos kConnectPatience = 8 * kSecond;

CommandSyntax syntax() {
    return {"lumeofs-mirror",
            "Mirror a volume between two sites. Set it up with `lumeofs mirror create`.",
            {{"--volume=NAME", "The volume (default: default)"},
             {"--etc=DIR", "Directory of the settings (default: /etc/lumeofs)"},
             {"--key=FILE", "Key file for this site, or none"},
             // For `lumeofs mirror`.
             {"--do=COMMAND"},
             {"--metads=LIST"},
             {"--every=TIME"}},
            project_version()};
}

volatile sig_atomic_t is_to_end = 0;

struct Connected {
    Connected(RealLoop& loop,
              const std::string& volume,
              std::vector<std::string> metads,
              const std::shared_ptr<auth::TokenKeys>& keys)
        : transport(loop, std::make_unique<NngTransport>(loop, keys), Prng(system_random())) {
        client::ClientOptions options;
        options.metads = std::move(metads);
        options.volume = volume;
        options.keys = keys;
        options.host = host_name();
        options.identify = own_process_identity;
        options.mount_path = wire::kMirrorSessionName;
        loop.run_and_wait([&] { site.emplace(loop, transport, Prng(system_random()), options); });
    }
    DetourTransport transport;
    std::optional<Site> site;
};

// A session that is left open would hold up the snapshots of the next leader.
void leave(Line& line) {
    for (Site* site : {&line.home, &line.away}) {
        ignore(line.wait<bool>([&](auto done) {
            site->vfs().stop(kSecond, [done](const Status&) { done(true); });
        }),
               "it ends by its silence");
    }
    std::fflush(nullptr);
}

// New keys or addresses on disk are taken by starting anew.
[[noreturn]] void serve(Line& line, const Settings& settings, char** argv) {
    for (int number : {SIGTERM, SIGINT}) signal(number, [](int) { is_to_end = 1, alarm(3); });
    signal(SIGALRM, [](int) { _exit(kExitOk); });
    Rounds rounds(line, system_random() | 1, host_name());
    const std::string at_start = settings.as_on_disk();
    while (!is_to_end && !rounds.is_volume_gone() && settings.as_on_disk() == at_start)
        rounds.make_one();
    leave(line);
    if (rounds.is_volume_gone()) {
        LFS_LOG(error,
                "this site has no volume {0}: exiting. If it was deleted, run `systemctl disable "
                "lumeofs-mirror@{0}`",
                settings.volume);
        _exit(kExitConfig);
    }
    if (!is_to_end) begin_anew(argv, own_path().c_str());
    _exit(kExitOk);
}

Status create(Line& line, const Settings& settings, Nanos every) {
    LFS_TRY(pair_sites(line, system_random() | 1, every));
    LFS_TRY(settings.write());
    const bool has_unit =
        settings.etc == auth::kKeyDirectory && access("/run/systemd/system", F_OK) == 0;
    const bool runs = has_unit && settings.enable_unit();
    fmt::print(
        "this site and {} are mirrors\n   next: {}\n",
        line.away.name(),
        runs ? command_for_volume("lumeofs mirror status", settings.volume)
             : fmt::format("lumeofs-mirror --volume {} --etc {}", settings.volume, settings.etc));
    return {};
}

Status run_command(Line& line, const Settings& settings, const std::string& command, Nanos every) {
    LFS_TRY(line.wait_until_up(line.home, kConnectPatience));
    if (const Status up = line.wait_until_up(line.away, kConnectPatience); !up.is_ok()) {
        if (command != "create")
            return up.with_context("only the other site knows its last changes");
        return settings.away_keys ? up
                                  : up.with_context(
                                        "if the other site uses authentication, give the token "
                                        "from `lumeofs token create --mirror` there");
    }
    if (command == "create") return create(line, settings, every);
    const Reunion what = command == "lost"    ? Reunion::lost
                         : command == "apply" ? Reunion::apply
                                              : Reunion::conflicts;
    // The first signal waits for the end of the present file.
    for (int number : {SIGTERM, SIGINT, SIGHUP}) {
        if (what == Reunion::apply)
            signal(number, [](int got) { is_to_end = 1, signal(got, SIG_DFL); });
    }
    return reunite(line, what, [](const std::string& text) {
        std::puts(text.c_str());
        return is_to_end == 0;
    });
}

}  // namespace

int main(int argc, char** argv) {
    const CommandLine given = read_command_line(syntax(), argc, argv);
    if (given.exit_status >= 0) return given.exit_status;
    Settings settings;
    settings.volume = given.value_or("--volume", settings.volume);
    settings.etc = given.value_or("--etc", settings.etc);
    settings.home_key_file = given.value_or("--key", settings.home_key_file);
    const std::string command = given["--do"], metads = given["--metads"];
    const std::string every = given.value_or("--every", "5m");
    const auto complain = [&settings](const Status& status, int exit_status) {
        fmt::print(
            stderr, "lumeofs-mirror: {}\n", sentence_for_volume(words_of(status), settings.volume));
        return exit_status;
    };
    const Result<Nanos> parsed = parse_duration(every);
    if (!parsed) return complain(parsed.status().with_context("--every"), kExitUsage);
    const Nanos interval = *parsed;
    if (interval < kSecond || interval > kDay)
        return complain(Status(Errc::inval, "--every must be from 1s to 1d, not " + every),
                        kExitUsage);
    // Other users can read arguments, but not the environment.
    const char* token = std::getenv("LUMEOFS_MIRROR_TOKEN");
    const Status read =
        command == "create" ? settings.take(metads, token ? token : "") : settings.read();
    if (!read.is_ok()) return complain(read, command.empty() ? kExitConfig : kExitFailure);
    unsetenv("LUMEOFS_MIRROR_TOKEN");
    signal(SIGPIPE, SIG_IGN);
    init_log({command.empty() ? LogLevel::info : LogLevel::error, "", false, "lumeofs-mirror"});

    RealLoop loop;
    release_idle_memory_periodically(loop);
    Connected home(loop, settings.volume, settings.home, settings.home_keys),
        away(loop, settings.volume, settings.away, settings.away_keys);
    const auto in_thread = [&loop](const std::function<void(Task)>& start) {
        await<bool>(loop, [&](auto done) { start([done] { done(true); }); });
    };
    Line line(loop, in_thread, *home.site, *away.site);
    if (command.empty()) serve(line, settings, argv);
    const Status status = run_command(line, settings, command, interval);
    leave(line);
    _exit(status.is_ok() ? kExitOk : complain(status, kExitFailure));
}
