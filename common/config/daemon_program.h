// SPDX-License-Identifier: Apache-2.0
// DaemonProgram: the main() of every daemon from the command line to the exit status; in between
// stands what the daemon is.
//
//     DaemonProgram program("lumeofs-chunkd", load_chunkd_config);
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
#include <utility>

#include "common/base/log.h"
#include "common/config/json_config.h"
#include "common/env/daemon.h"
#include "common/env/posix_file_system.h"
#include "common/env/restart.h"

namespace lumeofs {

template <typename Config>
class DaemonProgram {
public:
    using Load = Result<Config> (*)(FileSystem&, const std::string& path);
    DaemonProgram(const char* name, Load load) : name_(name), load_(load) {}

    // False: there is nothing to run, and exit_status() says how it went.
    bool begin(int argc, char** argv) {
        DaemonArgs args = parse_daemon_args(name_, argc, argv);
        exit_status_ = args.exit_status;
        if (exit_status_ >= 0) return false;
        file_ = std::move(args.config_file);
        auto config = load_(fs_, file_);
        exit_status_ = config.is_ok() ? kExitOk : fail(config.status());
        if (config.is_ok() && args.check_only && !config->remark.empty())
            std::fprintf(stderr, "warning: %s\n", config->remark.c_str());
        if (!config.is_ok() || args.check_only) return false;
        config_ = std::move(*config);
        init_log(config_->log);
        block_daemon_signals();
        raise_file_limit();
        allow_restart(file_);
        return true;
    }

    const Config& config() const { return *config_; }
    FileSystem& fs() { return fs_; }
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
        run_daemon(loop, {reload, std::move(stop)});
    }

    // Says why; the exit status for it.
    int fail(const Status& why) {
        std::fprintf(stderr, "%s: %s\n", name_, std::string(why.text()).c_str());
        if (config_ && !config_->log.file.empty()) LFS_LOG(error, "ends: {}", why.text());
        exit_status_ = why.code() == Errc::config ? kExitConfig : kExitFailure;
        return exit_status_;
    }

private:
    const char* const name_;
    const Load load_;
    PosixFileSystem fs_;
    std::string file_;
    std::optional<Config> config_;
    int exit_status_ = kExitOk;
};

}  // namespace lumeofs
