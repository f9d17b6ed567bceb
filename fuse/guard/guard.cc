// SPDX-License-Identifier: Apache-2.0
#include "fuse/guard/guard.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/auxv.h>
#include <sys/file.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <cstdio>
#include <cstring>
#include <filesystem>

#include "client/crash_ledger.h"
#include "common/base/log.h"
#include "fuse/guard/client_process.h"
#include "fuse/guard/page_expiry.h"
#include "fuse/kernel/kernel_connection.h"
#include "fuse/kernel/kernel_mount.h"

namespace lumeofs::fusefs {
namespace {

using Kind = wire::GuardKind;

constexpr int kLifeCheckMs = 250;
constexpr Nanos kSuccessorPatience = 10 * kSecond;  // to start, and again to attach
constexpr int kEarlyCrashesMax = 5;                 // in a row
constexpr Nanos kEarlyCrash = 30 * kSecond;
constexpr Nanos kEarlyKill = kSecond / 2;  // SIGKILL comes from outside, and is no bug that recurs

class Guard {
public:
    Guard(MountOptions options, ClientProgram program, ClientProcess first, StandbyGuards* standbys)
        : options_(std::move(options)),
          standbys_(standbys),
          program_(std::move(program)),
          client_(std::move(first)) {}

    std::optional<int> run();  // nullopt: another guard has taken over

private:
    struct Successor {
        ClientProgram program;
        ClientProcess process;
        Nanos due = kSuccessorPatience;  // by its age; 0: it waits for the old client
        bool is_offered = false;         // by a standby guard, which becomes the active one with it
    };

    void adopt_mount(const GuardPacket& copy);
    void publish(const ClientProcess& process, const GuardPacket& serving);
    void introduce(ClientProcess& process, Kind kind, const std::string& text);
    void wait_for_events();
    void expire_pages();
    void take_signals();
    void on_client(GuardPacket packet);
    Status mount(unsigned long flags);
    void start_upgrade(const std::string& options);
    void watch_successor();
    void on_successor(GuardPacket packet);
    void cancel_upgrade(const std::string& why);
    bool restart();
    int give_up();

    MountOptions options_;
    StandbyGuards* const standbys_;  // null unless the mount is shared
    const OwnedFd signals_ = take_guard_signals();
    OwnedFd covered_;  // with `bg`: the directory below the mount
    std::unique_ptr<KernelConnection> connection_;
    ClientProgram program_;
    ClientProcess client_;
    std::optional<Successor> successor_;
    std::optional<GuardPacket> serving_;  // the last such message, with the ledger
    std::string failure_;                 // the last words of a client that could not start
    PageExpiry page_expiry_;
    bool is_detached_ = false;
    bool is_stopping_ = false;
    bool has_handed_over_ = false;
    int early_crashes_ = 0;
};

std::optional<int> Guard::run() {
    prctl(PR_SET_NAME, "lumeofs-guard");
    if (options_.waits_in_background)
        covered_ = OwnedFd(open(options_.mount_point.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    if (standbys_ != nullptr && standbys_->copy()) {
        adopt_mount(*standbys_->copy());
    } else {
        introduce(client_, Kind::start_first, "");
    }
    for (;; wait_for_events()) {
        take_signals();
        const bool has_ended = client_.has_ended();
        while (auto packet = client_.link().receive_now()) on_client(std::move(*packet));
        expire_pages();
        if (has_ended && !restart()) return give_up();
        watch_successor();
        if (has_handed_over_) return std::nullopt;
        if (standbys_ == nullptr) continue;
        standbys_->serve();
        if (standbys_->has_offer() && !successor_) client_.signal(kSuccessorWaits);
    }
}

void Guard::adopt_mount(const GuardPacket& copy) {
    connection_ = KernelConnection::adopt(
        options_, copy.fds[kDeviceSlot].get(), copy.fds[kAbortSlot].get(), copy.message.number);
    serving_ = GuardPacket{copy.message, {}};
    serving_->fds[kStateSlot] = OwnedFd::copy_of(copy.fds[kStateSlot].get());
}

void Guard::publish(const ClientProcess& process, const GuardPacket& serving) {
    GuardPacket copy{serving.message, {}};
    copy.message.number = connection_->number();
    copy.fds[kDeviceSlot] = OwnedFd::copy_of(connection_->device());
    copy.fds[kAbortSlot] = OwnedFd::copy_of(connection_->abort_file());
    copy.fds[kStateSlot] = OwnedFd::copy_of(serving.fds[kStateSlot].get());
    copy.fds[kLifeSlot] = OwnedFd::copy_of(process.life_sign());
    copy.fds[kProcessSlot] = OwnedFd::copy_of(process.pidfd());
    standbys_->publish(std::move(copy));
}

void Guard::introduce(ClientProcess& process, Kind kind, const std::string& text) {
    wire::GuardMessageT message;
    message.kind = kind;
    message.text = text;
    message.mount_point = options_.mount_point;
    message.shared = standbys_ != nullptr;
    message.ledger_version = client::CrashLedger::kVersion;  // see Session::has_old_guard()
    if (!connection_) return process.link().send(message, {{kLifeSlot, process.life_sign()}});
    message.number = connection_->number();
    if (serving_) {
        message.init_request = serving_->message.init_request;
        message.init_reply = serving_->message.init_reply;
    }
    const int ledger = kind == Kind::start_after_crash ? serving_->fds[kStateSlot].get() : -1;
    process.link().send(message,
                        {{kLifeSlot, kind == Kind::mounted ? -1 : process.life_sign()},
                         {kDeviceSlot, connection_->device()},
                         {kAbortSlot, connection_->abort_file()},
                         {kLifelineSlot, connection_->lifeline()},
                         {kStateSlot, ledger}});
}

void Guard::wait_for_events() {
    std::vector<pollfd> sources = {{signals_.get(), POLLIN, 0},
                                   {client_.link().fd(), POLLIN, 0},
                                   {successor_ ? successor_->process.link().fd() : -1, POLLIN, 0}};
    if (standbys_ != nullptr) standbys_->add_sources(sources);
    poll(sources.data(), sources.size(), kLifeCheckMs);
    // Also replaced clients, and the orphans of a container whose first process this is.
    int status = 0;
    for (pid_t pid = 0; (pid = waitpid(-1, &status, WNOHANG)) > 0;) {
        if (pid == client_.pid()) client_.reaped(status);
        if (successor_ && pid == successor_->process.pid()) successor_->process.reaped(status);
    }
}

// Only if a thread that waits in the kernel can be set free.
void Guard::expire_pages() {
    if (!serving_ || !serving_->fds[kStateSlot] || is_stopping_) return;
    if (connection_->abort_file() >= 0 || can_mount(options_))
        page_expiry_.check(*serving_, connection_->device());
}

void Guard::take_signals() {
    signalfd_siginfo taken = {};
    while (read(signals_.get(), &taken, sizeof taken) == sizeof taken) {
        const auto number = static_cast<int>(taken.ssi_signo);
        if (number == SIGCHLD || number == kSuccessorWaits) continue;
        if (is_stop_signal(number) && standbys_ != nullptr && serving_) {
            standbys_->ask_for_successor();
            continue;
        }
        if (is_stop_signal(number)) {
            is_stopping_ = true;
            cancel_upgrade("the mount is being stopped");
        }
        client_.signal(number);
    }
}

void Guard::on_client(GuardPacket packet) {
    const Kind kind = packet.message.kind;
    GuardLink& link = client_.link();
    if (kind == Kind::mount) {
        const Status mounted = mount(packet.message.number);
        if (mounted.is_ok()) return introduce(client_, Kind::mounted, "");
        link.send(Kind::failed, std::string(mounted.text()));
    } else if (kind == Kind::detach) {
        setsid();
        leave_terminal(options_.log);
        is_detached_ = true;
        link.send(Kind::done);
    } else if (kind == Kind::serving) {
        if (standbys_ != nullptr) publish(client_, packet);
        const bool continues_stop = is_stopping_ && serving_;
        serving_ = std::move(packet);
        link.send(Kind::done);
        if (continues_stop) client_.signal(SIGTERM);
    } else if (kind == Kind::stopping) {
        is_stopping_ = true;
        cancel_upgrade("the mount is being stopped");
    } else if (kind == Kind::unmount) {
        if (connection_) connection_->unmount();
        link.send(Kind::done);
    } else if (kind == Kind::upgrade) {
        start_upgrade(packet.message.text);
    } else if (kind == Kind::state && successor_) {
        successor_->due = successor_->process.age() + kSuccessorPatience;
        successor_->process.link().send(kind, "", {{kStateSlot, packet.fds[kStateSlot].get()}});
    } else if (kind == Kind::failed) {
        if (standbys_ != nullptr && !serving_)
            standbys_->directory().report_failure(
                {static_cast<Errc>(packet.message.number), packet.message.text});
        failure_ = successor_ ? "" : packet.message.text;
        cancel_upgrade(packet.message.text);
    }
}

// After repeated `mount -a`, several processes wait for one mount point. They take turns by a lock
// on the covered directory; since any user can hold that, the wait is bounded.
Status Guard::mount(unsigned long flags) {
    options_.mount_flags = flags;
    const OwnedFd covered = std::move(covered_);
    for (int i = 0; covered && i < 100; ++i) {
        if (flock(covered.get(), LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK) break;
        poll(nullptr, 0, 50);
    }
    if (is_detached_ && is_mounted(options_))
        return {Errc::exist, options_.mount_point + " was mounted meanwhile"};
    LFS_ASSIGN(connection_, KernelConnection::mount(options_));
    return {};
}

// --- live upgrade

void Guard::start_upgrade(const std::string& options) {
    if (is_stopping_) return client_.link().send(Kind::failed, "the mount is being stopped");
    if (standbys_ != nullptr && standbys_->has_offer() && options.empty()) {
        successor_ = Successor{{}, standbys_->take_offer(), kSuccessorPatience, true};
        return introduce(successor_->process, Kind::start_successor, "");
    }
    ClientProgram program{OwnedFd(open(installed_program().c_str(), O_PATH | O_CLOEXEC)),
                          program_.arguments};
    if (!program.file) {
        const std::string why = std::strerror(errno);
        return client_.link().send(Kind::failed, "cannot open " + installed_program() + ": " + why);
    }
    if (!options.empty()) program.arguments.insert(program.arguments.end(), {"-o", options});
    Result<ClientProcess> process = ClientProcess::execute(program);
    if (!process) return client_.link().send(Kind::failed, std::string(process.status().text()));
    successor_ = Successor{std::move(program), std::move(*process)};
    introduce(successor_->process, Kind::start_successor, options);
}

void Guard::watch_successor() {
    const bool has_ended = successor_ && successor_->process.has_ended();
    while (successor_) {
        std::optional<GuardPacket> packet = successor_->process.link().receive_now();
        if (!packet) break;
        if (!has_ended || packet->message.kind == Kind::failed) on_successor(std::move(*packet));
    }
    if (!successor_) return;
    if (has_ended) {
        successor_->process.await_end();
        cancel_upgrade(installed_program() + " " + successor_->process.cause_of_end());
    } else if (successor_->due != 0 && successor_->process.age() > successor_->due) {
        cancel_upgrade("the new process has not taken over within 10 s; see `lumeofs status`");
    }
}

void Guard::on_successor(GuardPacket packet) {
    if (packet.message.kind == Kind::failed) {
        cancel_upgrade(packet.message.text);
    } else if (packet.message.kind == Kind::ready) {
        successor_->due = 0;
        client_.link().send(packet.message);
    } else if (packet.message.kind == Kind::serving && successor_->is_offered) {
        publish(successor_->process, packet);
        client_.link().send(Kind::replaced, packet.message.text);
        standbys_->confirm_offer();
        successor_.reset();
        client_.await_end();
        connection_->close_device();
        has_handed_over_ = true;
    } else if (packet.message.kind == Kind::serving) {
        client_.link().send(Kind::replaced, packet.message.text);
        client_ = std::move(successor_->process);
        program_ = std::move(successor_->program);
        successor_.reset();
        on_client(std::move(packet));
    }
}

void Guard::cancel_upgrade(const std::string& why) {
    if (!successor_) return;
    successor_->process.signal(SIGKILL);
    successor_->process.await_end();
    if (successor_->is_offered) standbys_->reject_offer(why);
    successor_.reset();
    client_.link().send(Kind::failed, why);
}

// --- the end of a client

bool Guard::restart() {
    cancel_upgrade("");
    if (!serving_ || !serving_->fds[kStateSlot]) return false;
    is_stopping_ |= connection_->is_closed();
    if (is_stopping_ && standbys_ != nullptr) return false;  // the driver has awaited its changes
    const Nanos age = client_.age();
    client_.await_end();
    if (is_stopping_ && client_.has_exited()) return false;
    // The successor then only writes back. The connection's number may be another mount's by now.
    if (connection_->is_closed()) connection_->close_device();
    const bool is_early = age < (client_.was_killed() ? kEarlyKill : kEarlyCrash);
    early_crashes_ = is_early ? early_crashes_ + 1 : 0;
    if (early_crashes_ == kEarlyCrashesMax) return false;
    Result<ClientProcess> next = ClientProcess::execute(program_);
    if (!next) {
        failure_ = next.status().text();
        return false;
    }
    failure_.clear();
    introduce(*next, Kind::start_after_crash, client_.cause_of_end());
    client_ = std::move(*next);
    return true;
}

int Guard::give_up() {
    if (connection_) {
        // fusermount3 3.14 overlooks a dead mount that root may not enter.
        serving_ && !options_.auto_unmount ? connection_->abort() : connection_->unmount();
    }
    const int status = client_.await_exit();
    if (!serving_ || (is_stopping_ && status < 128)) return status;
    if (!is_detached_ || !options_.log.file.empty()) init_log(options_.log);
    LFS_LOG(error,
            "the client of {} {} and is not restarted{}{}: unmount it and mount again",
            options_.mount_point,
            client_.cause_of_end(),
            early_crashes_ == kEarlyCrashesMax ? " after repeated crashes" : "",
            failure_.empty() ? "" : " (" + failure_ + ")");
    return status;
}

}  // namespace

int run_guard(const MountOptions& options,
              std::vector<std::string> arguments,
              const std::function<int(OwnedFd)>& client,
              const std::function<void()>& forked) {
    take_guard_signals();  // the client inherits their settings
    Result<ClientProcess> first = ClientProcess::fork_to(client);
    if (!first) {
        std::fprintf(stderr, "lumeofs-fuse: %s\n", std::string(first.status().text()).c_str());
        return kExitMountFailed;
    }
    forked();
    // Later clients start in another working directory.
    if (!options.status_file.empty())
        arguments.insert(arguments.end(), {"-o", "status_file=\"" + options.status_file + "\""});
    return *Guard(options, own_program(std::move(arguments)), std::move(*first), nullptr).run();
}

std::optional<int> run_active_guard(const MountOptions& options,
                                    ClientProgram program,
                                    ClientProcess client,
                                    StandbyGuards& standbys) {
    return Guard(options, std::move(program), std::move(client), &standbys).run();
}

OwnedFd take_guard_signals() {
    sigset_t signals;
    sigemptyset(&signals);
    for (const int number : {SIGTERM, SIGINT, SIGHUP, SIGUSR1, SIGUSR2, SIGCHLD, kSuccessorWaits})
        sigaddset(&signals, number);
    sigprocmask(SIG_BLOCK, &signals, nullptr);
    signal(SIGCHLD, SIG_DFL);  // an inherited SIG_IGN would discard exit statuses
    signal(SIGPIPE, SIG_IGN);
    signal(SIGXFSZ, SIG_IGN);
    return OwnedFd(signalfd(-1, &signals, SFD_NONBLOCK | SFD_CLOEXEC));
}

ClientProgram own_program(std::vector<std::string> arguments) {
    OwnedFd self(open("/proc/self/exe", O_PATH | O_CLOEXEC));
    if (!self) self = OwnedFd(open(installed_program().c_str(), O_PATH | O_CLOEXEC));
    return {std::move(self), std::move(arguments)};
}

std::optional<GuardPacket> meet_guard(GuardLink& guard) {
    auto start = guard.await({Kind::start_first, Kind::start_successor, Kind::start_after_crash});
    if (start) LifeSign::hold(std::move(start->fds[kLifeSlot]));
    return start;
}

const std::string& installed_program() {
    static const std::string path = [] {
        // NOLINTNEXTLINE(performance-no-int-to-ptr)
        const auto* started_as = reinterpret_cast<const char*>(getauxval(AT_EXECFN));
        std::error_code unknown;
        return std::filesystem::absolute(started_as ? started_as : "", unknown).string();
    }();
    return path;
}

void leave_terminal(LogOptions log) {
    if (log.file.empty()) {
        log.file = "syslog:";
        init_log(log);
    }
    const int null = open("/dev/null", O_RDWR | O_CLOEXEC);
    if (null < 0) return;
    for (const int standard : {0, 1, 2}) dup2(null, standard);
    if (null > 2) close(null);
}

}  // namespace lumeofs::fusefs
