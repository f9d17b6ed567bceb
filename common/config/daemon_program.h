// SPDX-License-Identifier: Apache-2.0
// DaemonProgram: the main() of every daemon from the command line to the exit status; in between
// stands what the daemon is.
//
//     DaemonProgram program("lumeofs-chunkd", load_chunkd_config, check_files);
//     if (!program.begin(argc, argv)) return program.exit_status();
//     …                                          // loop, transport, server
//     program.run(loop, [&] { server.stop(); });  // until a signal, or the end of the loop
//     return program.end(argv);
//
// single-thread: main; fail() from any thread, once.
#pragma once

#include <cstdio>
#include <functional>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>

#include "common/base/log.h"
#include "common/base/standard_error.h"
#include "common/config/command_line.h"
#include "common/config/json_config.h"
#include "common/env/daemon.h"
#include "common/env/guarded_files.h"
#include "common/env/idle_memory.h"
#include "common/env/posix_file_system.h"
#include "common/env/profiler.h"
#include "common/env/restart.h"

namespace lumeofs {

template <typename Config>
class DaemonProgram {
public:
    using Load = Result<Config> (*)(FileSystem&, const std::string& path);
    // Of the key and certificate files that a configuration names.
    using CheckFiles = std::type_identity_t<Status (*)(const Config&)>;
    DaemonProgram(const char* name, Load load, CheckFiles check_files)
        : name_(name), load_(load), check_files_(check_files) {}

    // False: there is nothing to run, and exit_status() says how it went.
    bool begin(int argc, char** argv) {
        begin_heap_sampling();
        const CommandLine given = read_command_line(syntax(), argc, argv);
        exit_status_ = given.exit_status;
        if (exit_status_ >= 0) return false;
        file_ = given["-config"];
        if (given.has("-formats")) {
            print_formats();
            exit_status_ = kExitOk;
            return false;
        }
        if (file_.empty()) {
            std::fprintf(stderr, "usage: %s -config FILE.json [-check-config]\n", name_);
            exit_status_ = kExitUsage;
            return false;
        }
        auto config = load_(fs_, file_);
        const bool check_only = given.has("-check-config") || given.has("-check-files");
        const Status usable =
            config && given.has("-check-files") ? check_files_(*config) : config.status();
        exit_status_ = usable.is_ok() ? kExitOk : fail(usable);
        if (config.is_ok() && check_only && !config->remark.empty())
            std::fprintf(stderr, "warning: %s\n", config->remark.c_str());
        if (!config.is_ok() || check_only) return false;
        config_ = std::move(*config);
        init_log(config_->log);
        block_daemon_signals();
        raise_file_limit();
        allow_restart(file_);
        return true;
    }

    const Config& config() const { return *config_; }
    FileSystem& fs() { return fs_; }
    // Once: the files through which the server reaches its data. `top` is as for GuardedFiles.
    GuardedFiles& guard_files(const std::string& top = "") { return guarded_.emplace(fs_, top); }
    int exit_status() const { return exit_status_; }
    // After run(), when the server is gone. After the order `restart` it may not return.
    int end(char** argv) { return exit_status_ == kExitOk ? restart_if_asked(argv) : exit_status_; }

    // `stop` is called on the loop when a signal asks for it. SIGHUP sets the log level anew, and
    // gives the configuration to `changed`.
    void run(RealLoop& loop,
             std::function<void()> stop,
             std::function<void(const Config&)> changed = {}) {
        auto reload = [this, changed] {
            const auto again = load_(fs_, file_);
            if (!again.is_ok()) {
                LFS_LOG(error, "not reloaded: {}", again.status().text());
                return;
            }
            set_log_level(again->log.level);
            if (changed) changed(*again);
            LFS_LOG(info, "reloaded the log level and any exports; other keys need a restart");
        };
        release_idle_memory_periodically(loop);
        run_daemon(loop, {reload, std::move(stop)});
    }

    // Says why; the exit status for it.
    int fail(const Status& why) {
        print_to_stderr(fmt::format("{}: {}\n", name_, why.text()));
        if (config_ && !config_->log.file.empty()) LFS_LOG(error, "ends: {}", why.text());
        exit_status_ = why.code() == Errc::config ? kExitConfig : kExitFailure;
        return exit_status_;
    }

private:
    CommandSyntax syntax() const {
        return {name_,
                "A LumeoFS server. Its options may also have one dash: -config FILE",
                {{"-config=FILE", "The JSON configuration"},
                 {"-check-config", "Check the configuration, and exit"},
                 {"-check-files", "Also check the key and certificate files, and exit"},
                 {"-formats", "Print the release and its oldest and newest cluster formats"}},
                own_release().name};
    }

    const char* const name_;
    const Load load_;
    const CheckFiles check_files_;
    PosixFileSystem fs_;
    std::optional<GuardedFiles> guarded_;
    std::string file_;
    std::optional<Config> config_;
    int exit_status_ = kExitOk;
};

}  // namespace lumeofs
