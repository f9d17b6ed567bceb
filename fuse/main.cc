// SPDX-License-Identifier: Apache-2.0
// lumeofs-fuse: mounts LumeoFS. Goes into the background once the file system is mounted (unless
// -f), so that mount(8) returns when it can be used, with the error of a failed mount as its own.
//
// The process becomes the guard (guard.h) and forks the client, before NNG starts any thread. The
// client connects to the cluster, has the guard mount, tells the parent and serves; then it writes
// back, closes the session and exits. Later clients continue the mount instead (takeover.h).
#include <fcntl.h>
#include <fmt/format.h>
#include <poll.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <chrono>
#include <condition_variable>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <memory>
#include <mutex>
#include <optional>
#include <thread>

#include "client/mount.h"
#include "common/auth/key_file.h"
#include "common/base/version.h"
#include "common/env/await.h"
#include "common/env/daemon.h"
#include "common/env/idle_memory.h"
#include "common/env/local_address.h"
#include "common/rpc/detour.h"
#include "common/rpc/nng_transport.h"
#include "fuse/guard/host_order.h"
#include "fuse/guard/shared_guard.h"
#include "fuse/inotify/inotify_events.h"
#include "fuse/kernel/kernel_mount.h"
#include "fuse/local_files.h"
#include "fuse/mount_end.h"
#include "fuse/reach.h"
#include "fuse/takeover.h"

namespace lumeofs::fusefs {
namespace {

constexpr int kExitUsage = 1;  // as mount(8): incorrect invocation
constexpr int kExitFailed = kExitMountFailed;
constexpr Nanos kStopPatience = 60 * kSecond;
constexpr Nanos kFailedPatience = 5 * kSecond;  // nothing was written yet

constexpr const char* kUsage =
    "usage: lumeofs-fuse HOST[:PORT][,HOST...][:/PATH] DIR [-f] [-o OPTION[,OPTION...]]\n"
    "options, besides those of mount(8):\n";

// The write end of the pipe on which the parent waits for one byte: the exit status.
int g_parent = -1;

void tell_parent(int exit_status) {
    if (g_parent < 0) return;
    const auto byte = static_cast<unsigned char>(exit_status);
    if (write(g_parent, &byte, 1) != 1) LFS_LOG(warn, "the mount process has exited");
    close(g_parent);
    g_parent = -1;
}

// In the parent: exits with what the child says. In the child: returns.
bool go_to_background() {
    int ends[2];
    if (pipe2(ends, O_CLOEXEC) != 0) return false;
    const pid_t child = fork();
    if (child < 0) return false;
    if (child > 0) {
        close(ends[1]);
        unsigned char status = kExitFailed;
        if (read(ends[0], &status, 1) != 1) status = kExitFailed;
        _exit(status);
    }
    close(ends[0]);
    g_parent = ends[1];
    if (chdir("/") != 0) return false;
    return true;
}

// With `bg`, mount(8) has returned before the cluster responded.
bool g_is_detached = false;

int fail(const Status& status) {
    if (g_is_detached) LFS_LOG(error, "{}", status.text());
    std::fprintf(stderr, "lumeofs-fuse: %s\n", std::string(status.text()).c_str());
    tell_parent(kExitFailed);
    return kExitFailed;
}

void write_status(RealLoop& loop, client::Vfs& vfs, const std::string& path) {
    client::ClientStatus status;
    if (path.empty() || !loop.run_and_wait([&] { status = vfs.status(); })) return;
    FILE* file = std::fopen(path.c_str(), "we");
    if (!file) {
        LFS_LOG(warn, "cannot write the status_file {}: {}", path, std::strerror(errno));
        return;
    }
    std::fputs(status.text().c_str(), file);
    std::fclose(file);
}

// One thread takes the signals, so that no handler runs anywhere.
void signal_thread(const sigset_t& signals,
                   Session& session,
                   RealLoop& loop,
                   const std::atomic<bool>& ended,
                   std::atomic<bool>& host_shuts_down,
                   const Task& stop_serving) {
    const auto report_shutdown = [&] {
        if (ended || !is_host_shutting_down()) return false;
        loop.run_and_wait([&] { session.vfs().parts().is_host_stopping = true; });
        return true;
    };
    while (!ended) {
        // At a shutdown, a unit gets its signal only after those that are ordered after it.
        constexpr timespec kCheckHostEvery = {.tv_sec = 20, .tv_nsec = 0};
        const int number = sigtimedwait(&signals, nullptr, &kCheckHostEvery);
        if (number < 0) {
            report_shutdown();
        } else if (number == SIGUSR1) {
            reopen_log();
        } else if (number == SIGUSR2) {
            write_status(loop, session.vfs(), session.options().status_file);
        } else if (number == kSuccessorWaits) {
            loop.run_and_wait([&] { session.upgrade().start_for_guard(); });
        } else if (number == kGuardDied) {
            LFS_LOG(error, "the guard has died: the mount ends, and its changes are written back");
            const AbortOnDeath watcher(session);
            if (watcher.is_armed() && !session.stopping()) collect_stores(session, loop);
            stop_serving();
            session.abort();
        } else {
            if (report_shutdown()) {
                await_mount_users(ended);
                host_shuts_down = true;
            }
            if (!session.stopping()) collect_stores(session, loop);
            stop_serving();
        }
    }
}

// Somebody asked us to end, or the mounting process has gone (its end of the pipe is closed).
bool wait_is_over(const sigset_t& signals) {
    const timespec none = {};
    for (int number = 0; (number = sigtimedwait(&signals, nullptr, &none)) > 0;) {
        if (number == SIGTERM || number == SIGINT || number == SIGHUP) return true;
    }
    pollfd parent = {g_parent, 0, 0};
    return g_parent >= 0 && poll(&parent, 1, 0) == 1 && (parent.revents & POLLERR) != 0;
}

// With the reasons that can be found out.
std::string no_leader(const MountOptions& options, const std::string& how_long) {
    const std::string why = why_unreachable(options.client.metads);
    return fmt::format("no metadata leader responded {} ({})",
                       how_long,
                       why.empty() ? "the hosts respond, but are not metadata servers, have no "
                                     "leader yet, or wait for another client"
                                   : why);
}

// For whoever looks at the terminal of mount(8) or at the log: what is being waited for.
void say_waiting(const MountOptions& options, std::chrono::milliseconds waited) {
    const std::string line =
        fmt::format("waiting for the cluster at {}: {}{}",
                    options.source,
                    no_leader(options, fmt::format("for {} s", waited.count() / 1'000)),
                    options.client.soft ? "" : "; interrupt to give up");
    if (!options.log.file.empty()) std::fprintf(stderr, "lumeofs-fuse: %s\n", line.c_str());
    LFS_LOG(warn, "{}", line);
}

// Lets mount(8) return. Nobody reads the standard files any more, in either process.
void detach(const MountOptions& options, GuardLink& guard) {
    if (g_parent >= 0) {
        guard.send(GuardLink::Kind::detach);
        guard.await({GuardLink::Kind::done});
    }
    setsid();
    tell_parent(0);
    leave_terminal(options.log);
}

void detach_if_wanted(const MountOptions& options, GuardLink& guard) {
    if (!options.waits_in_background || g_parent < 0) return;
    std::fprintf(
        stderr,
        "lumeofs-fuse: the cluster at %s does not respond: process %d mounts it when it does\n",
        options.source.c_str(),
        getppid());
    detach(options, guard);
    g_is_detached = true;
}

// A metad may hear of a new key a moment late.
Status look_for_refusal(RealLoop& loop, client::Vfs& vfs, int* looks) {
    constexpr int kLooksMax = 10;
    std::string why;
    loop.run_and_wait([&] { why = vfs.status().refusal; });
    *looks = why.empty() ? 0 : *looks + 1;
    return *looks < kLooksMax ? ok_status() : Status(Errc::acces, why);
}

// mount(8) asks for suid and dev unless it is told not to. Under a squash they go, as a file that
// one client makes would run as another user on the next.
void follow_export(RealLoop& loop, client::Vfs& vfs, MountOptions* options) {
    loop.run_and_wait([&] {
        const wire::ExportT* exported = vfs.exported();
        // Replays need a writable mount. The cluster refuses changes all the same.
        if (exported && exported->read_only && !options->inotify) options->mount_flags |= MS_RDONLY;
        if (exported && exported->ids) options->mount_flags |= MS_NOSUID | MS_NODEV;
    });
}

// Starts the client and waits for the cluster, for as long as that takes or somebody wants to wait.
Status start_client(RealLoop& loop,
                    client::Vfs& vfs,
                    const MountOptions& options,
                    GuardLink& guard,
                    const sigset_t& signals) {
    struct Answer {
        std::mutex mutex;
        std::condition_variable changed;
        std::optional<Status> status;
    };
    auto answer = std::make_shared<Answer>();  // may outlive the wait
    loop.run_and_wait([&] {
        vfs.start([answer](const Status& status) {
            std::lock_guard lock(answer->mutex);
            answer->status = status;
            answer->changed.notify_one();
        });
    });
    constexpr std::chrono::milliseconds kLook{100};
    std::chrono::milliseconds waited{0}, next_line{2'000};
    int refused_looks = 0;
    std::unique_lock lock(answer->mutex);
    auto answered = [&] { return answer->status.has_value(); };
    while (!answer->changed.wait_for(lock, kLook, answered)) {
        if (wait_is_over(signals)) return Status(Errc::canceled, "interrupted");
        waited += kLook;
        lock.unlock();
        const Status let_in = look_for_refusal(loop, vfs, &refused_looks);
        lock.lock();
        LFS_TRY(let_in);
        if (waited < next_line) continue;
        lock.unlock();
        detach_if_wanted(options, guard);
        say_waiting(options, waited);
        retry_mount_unit_on_timeout();
        lock.lock();
        next_line = std::min(next_line * 4, next_line + std::chrono::minutes(1));
    }
    return *answer->status;
}

// Why the cluster cannot be used, for people.
Status explained(const Status& status, const MountOptions& options) {
    std::string text(status.text());
    if (status.code() == Errc::timedout) {
        text = no_leader(options, fmt::format("within {} s", options.client.timeo / kSecond));
    } else if (status.code() == Errc::noent && options.client.subdir.starts_with("/@")) {
        text = fmt::format("there is no directory {}; a volume is mounted as HOSTS:{}",
                           options.client.subdir,
                           options.client.subdir.substr(1));
    } else if (status.code() == Errc::noent) {
        text =
            fmt::format("there is no directory {} in the file system; mount / and create it first",
                        options.client.subdir);
    } else if (status.code() == Errc::notdir) {
        text = options.client.subdir + " is a file, not a directory";
    }
    return Status(status.code(), text).with_context("cannot use the cluster at " + options.source);
}

// Writes back, gives back the leases and closes the session. An open session must be closed: while
// it lives, others wait for its leases.
Status stop_client(RealLoop& loop, client::Vfs& vfs, Nanos patience) {
    return await<Status>(loop, [&](auto done) { vfs.stop(patience, done); });
}

// With `bg`, the timeout of `soft` ends only one attempt.
Status connect_client(RealLoop& loop,
                      std::unique_ptr<client::Vfs>& vfs,
                      const std::function<void()>& create,
                      const MountOptions& options,
                      GuardLink& guard,
                      const sigset_t& signals) {
    for (;;) {
        loop.run_and_wait(create);
        Status started = start_client(loop, *vfs, options, guard, signals);
        if (started.code() != Errc::timedout || !options.waits_in_background) return started;
        detach_if_wanted(options, guard);
        ignore(stop_client(loop, *vfs, kFailedPatience), "nothing was written");
        loop.run_and_wait([&] { vfs.reset(); });
    }
}

sigset_t take_signals() {
    sigset_t signals;
    sigemptyset(&signals);
    for (int number : {SIGTERM, SIGINT, SIGHUP, SIGUSR1, SIGUSR2, kGuardDied, kSuccessorWaits})
        sigaddset(&signals, number);
    pthread_sigmask(SIG_BLOCK, &signals, nullptr);
    signal(SIGPIPE, SIG_IGN);
    signal(SIGXFSZ, SIG_IGN);  // an error of the log's file, not our end
    return signals;
}

client::ClientOptions options_of_this_host(const MountOptions& options) {
    client::ClientOptions ours = options.client;
    ours.host = host_name();
    ours.identify = own_process_identity;
    ours.is_local = is_local_address;
    ours.mount_path = options.mount_point;
    ours.disk_cache = disk_cache_of(options);
    ours.is_dying = is_dying;
    ours.belongs_to = belongs_to;
    ours.waits_as_process = waits_as_process;
    return ours;
}

// Outside the guard's process group, the client can abort the connection if that group is killed.
// Not before the mount is usable: an automounter lets only its own group reach the mount point.
void leave_starter(const MountOptions& options, GuardLink& guard) {
    if (options.foreground) return void(setpgid(0, 0));
    detach(options, guard);
}

// The session may be a predecessor's, so nothing is closed.
[[noreturn]] void fail_to_take_over(GuardLink& guard, const Status& why) {
    guard.send(GuardLink::Kind::failed, std::string(why.text()));
    _exit(kExitFailed);
}

int fail_to_mount(GuardLink& guard, const Status& why) {
    wire::GuardMessageT message;
    message.kind = GuardLink::Kind::failed;
    message.number = static_cast<uint64_t>(why.code());
    message.text = why.text();
    guard.send(message);
    return fail(why);
}

// As stop_client(), but changes that make no progress are kept, and only the mount ends. They are
// given up when the host shuts down, or for the Kubernetes driver, which has waited for them.
Status stop_keeping_changes(Session& session,
                            RealLoop& loop,
                            const std::atomic<bool>& host_shuts_down) {
    std::mutex mutex;  // guards the next two
    std::optional<Status> outcome;
    bool is_stalled = false;
    std::condition_variable changed;
    const auto keeps_trying = [&] {
        std::lock_guard lock(mutex);
        is_stalled = true;
        changed.notify_one();
        return !host_shuts_down && !session.options().is_shared;
    };
    const auto done = [&](const Status& status) {
        std::lock_guard lock(mutex);
        outcome = status;
        changed.notify_one();
    };
    loop.run_and_wait([&] { session.vfs().parts().stop(kStopPatience, done, keeps_trying); });
    std::unique_lock lock(mutex);
    changed.wait(lock, [&] { return outcome || is_stalled; });
    lock.unlock();
    session.unmount();
    lock.lock();
    changed.wait(lock, [&] { return outcome.has_value(); });
    return *outcome;
}

// Until the client has stopped. Returns the exit status.
int serve(Session& session, RealLoop& loop, GuardLink& guard, const Task& usable) {
    const sigset_t signals = take_signals();
    std::atomic<bool> stopped_serving = false, host_shuts_down = false;
    std::once_flag stop_flag;
    const Task stop_serving = [&] {
        std::call_once(stop_flag, [&] {
            session.stop();
            kill_mapped_lock_holders(session, loop);
        });
    };
    std::thread watcher([&] {
        signal_thread(signals, session, loop, stopped_serving, host_shuts_down, stop_serving);
    });
    if (!session.options().is_shared) prctl(PR_SET_PDEATHSIG, kGuardDied);
    const Task settle = [&] {
        if (!session.options().foreground) enter_mount_scope(session.options().mount_point);
        if (session.events()) loop.run_and_wait([&] { session.events()->start(); });
        usable();
    };
    if (!session.announce()) {
        session.abort();
        _exit(kExitFailed);  // it has acknowledged nothing, and a predecessor may continue (U2)
    }
    if (session.options().inotify)
        loop.run_and_wait([&] { session.set_events(create_inotify_events(loop, session)); });
    session.serve(settle);
    // After a signal the mount is still there, and the kernel uses its names until they expire.
    Nanos cached_for = 0;
    if (session.stopping()) {
        loop.run_and_wait(
            [&] { cached_for = session.vfs().parts().kernel().until_all() - loop.now(); });
    }
    std::call_once(stop_flag, [&] { session.stop(); });  // or waits for the signal's stop
    guard.send(GuardLink::Kind::stopping);
    poll(nullptr, 0, static_cast<int>(std::max<Nanos>(cached_for, 0) / kMillisecond));
    const Status stopped = stop_keeping_changes(session, loop, host_shuts_down);
    if (!stopped.is_ok()) LFS_LOG(error, "unmounting lost data: {}", stopped.to_string());
    stopped_serving = true;
    pthread_kill(watcher.native_handle(), SIGTERM);
    watcher.join();
    return stopped.is_ok() ? 0 : 1;
}

// `mounted` is null until there is a session; it is the loop's.
void connect_to_session(Session* const& mounted, client::ClientOptions* options) {
    options->has_open = [&mounted](pid_t pid, InodeId ino) {
        return mounted && has_open(pid, mounted->device(), ino.value);
    };
    options->follow = [&mounted](client::DirectoryNews news) {
        MovedDirectories* moved = mounted ? mounted->moved_directories() : nullptr;
        if (!moved) return news.followed();
        if (!mounted->events()) return moved->hear(std::move(news));
        mounted->events()->before_following(std::move(news));
    };
    options->directories = [&mounted](size_t most) {
        return mounted ? mounted->known_nodes().directories(most) : std::vector<uint64_t>();
    };
}

// The client would wait for itself when it opens or writes a file in its own mount.
void start_log(MountOptions& options) {
    std::error_code unknown;
    const std::string file = std::filesystem::absolute(options.log.file, unknown);
    const bool is_in_mount = options.log.file != "syslog:" && leads_into(options.mount_point, file);
    if (is_in_mount) options.log.file = "syslog:";
    init_log(options.log);
    if (is_in_mount) LFS_LOG(warn, "the log file {} is in this mount; logging to syslog", file);
    // As for every file system, mount(8) says nothing when all goes well.
    if (!options.foreground && options.log.file.empty() && options.log.level == LogLevel::info)
        set_log_level(LogLevel::warn);
}

int run(MountOptions options, GuardLink& guard, GuardPacket& start) {
    const bool is_first = start.message.kind == GuardLink::Kind::start_first;
    start_log(options);
    if (!is_first) leave_starter(options, guard);
    raise_file_limit();
    const sigset_t signals = take_signals();

    const auto keys = auth::open_keyring<auth::TokenKeys>(
        auth::choose_key_file(options.key_file, options.client.metads, {Role::client, Role::admin}),
        {Role::client, Role::admin});
    if (!keys && !is_first) fail_to_take_over(guard, keys.status());
    if (!keys) return fail_to_mount(guard, keys.status());
    RealLoop loop;
    release_idle_memory_periodically(loop);
    DetourTransport transport(
        loop, std::make_unique<NngTransport>(loop, *keys), Prng(system_random()));
    client::ClientOptions client_options = options_of_this_host(options);
    client_options.keys = *keys;
    ThreadInspector inspector(loop);
    client_options.inspect_thread = std::ref(inspector);
    MountFlags flags(options, !is_first);
    Session* mounted = nullptr;
    const auto flags_now = [&] { return flags.at_request(mounted ? mounted->requests() : 0); };
    client_options.atime = [&](bool directory) { return atime_rule(flags_now(), directory); };
    client_options.deferred = [&] {
        const client::Deferred wanted = deferred_by(flags_now(), options);
        return mounted ? mounted->sync().limit(wanted) : wanted;
    };
    connect_to_session(mounted, &client_options);
    std::unique_ptr<client::Vfs> vfs;
    const auto create = [&] {
        vfs = std::make_unique<client::Vfs>(loop, transport, Prng(system_random()), client_options);
    };
    Status started;
    if (is_first) {
        started = connect_client(loop, vfs, create, options, guard, signals);
        if (started.is_ok()) follow_export(loop, *vfs, &options);
    } else {
        loop.run_and_wait(create);
    }
    Session session(loop, transport, *vfs, options, guard);
    loop.run_and_wait([&] { mounted = &session; });
    if (is_first) {
        started = started.is_ok() ? session.mount() : explained(started, options);
    } else if (const Status taken = take_over(loop, session, guard, start); !taken.is_ok()) {
        fail_to_take_over(guard, taken);
    }
    const Task usable = [&] {
        if (is_first) leave_starter(options, guard);
        if (is_first) LFS_LOG(info, "{} is mounted on {}", options.source, options.mount_point);
    };
    const int status = started.is_ok() ? serve(session, loop, guard, usable) : kExitFailed;
    const Status closed = started.is_ok() ? Status() : stop_client(loop, *vfs, kFailedPatience);
    if (!closed.is_ok())
        LFS_LOG(warn, "the session could not be closed immediately: {}", closed.to_string());
    loop.run_and_wait([&] { session.end_ledger(); });
    loop.run_and_wait([&] { vfs.reset(); });
    loop.stop();
    return started.is_ok() ? status : fail_to_mount(guard, started);
}

// A child of the guard.
int run_client(Result<MountOptions> options, OwnedFd link) {
    prctl(PR_SET_NAME, "lumeofs-fuse");
    GuardLink guard(std::move(link));
    std::optional<GuardPacket> start = meet_guard(guard);
    if (!start)
        return fail(Status(Errc::inval, std::string(kGuardedFlag) + " is for internal use"));
    if (start->message.kind == GuardLink::Kind::start_successor) {
        const Status allowed = check_live_options(start->message.text);
        if (!allowed.is_ok()) fail_to_take_over(guard, allowed);
    }
    if (!options) fail_to_take_over(guard, options.status());
    options->mount_point = start->message.mount_point;
    options->is_shared = start->message.shared;
    if (options->inotify && geteuid() != 0) {
        const Status refused(Errc::perm, "option inotify needs a mount by root");
        if (start->message.kind != GuardLink::Kind::start_first) fail_to_take_over(guard, refused);
        return fail_to_mount(guard, refused);
    }
    return run(std::move(*options), guard, *start);
}

}  // namespace
}  // namespace lumeofs::fusefs

int main(int argc, char** argv) {
    using namespace lumeofs::fusefs;
    if (argc > 1 && argv[1] == std::string_view(kGuardedFlag))
        return run_client(parse_mount_options({argv + 2, argv + argc}), OwnedFd(kGuardLinkFd));
    if (argc > 1 && argv[1] == std::string_view(lumeofs::shared_mount::kFlag))
        return run_shared_guard({argv, argv + argc});
    if (argc == 2 && argv[1] == std::string_view(kAwaitUsersFlag)) {
        if (is_host_shutting_down()) await_mount_users(false);
        return 0;
    }
    auto options = parse_mount_options(std::vector<std::string>(argv + 1, argv + argc));
    if (!options) {
        std::fprintf(stderr, "lumeofs-fuse: %s\n", std::string(options.status().text()).c_str());
        return kExitUsage;
    }
    if (options->help) {
        std::fputs((kUsage + mount_options_help()).c_str(), stdout);
        return 0;
    }
    if (options->version) {
        std::printf("lumeofs-fuse %s\n", lumeofs::project_version());
        return 0;
    }
    if (char* full = realpath(options->mount_point.c_str(), nullptr)) {  // before chdir("/")
        options->mount_point = full;
        std::free(full);
    } else {
        std::fprintf(stderr, "lumeofs-fuse: no directory %s\n", options->mount_point.c_str());
        return kExitUsage;
    }
    if (options->remount) {
        const lumeofs::Status done = remount_kernel(*options);
        return done.is_ok() ? 0 : fail(done);
    }
    if (!options->foreground && is_mounted(*options)) {
        // `mount -a` looks for the source of fstab, and takes the line for one that is not mounted.
        if (options->source_differs) return 0;
        return fail(
            lumeofs::Status(lumeofs::Errc::exist,
                            options->source + " is already mounted on " + options->mount_point));
    }
    installed_program();
    if (!options->foreground && !go_to_background()) return kExitFailed;
    return run_guard(
        *options,
        {argv, argv + argc},
        [&](OwnedFd link) { return run_client(options, std::move(link)); },
        [] { close(g_parent); });
}
