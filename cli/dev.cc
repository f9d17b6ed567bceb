// SPDX-License-Identifier: Apache-2.0
#include "cli/dev.h"

#include <signal.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>

#include "cli/dev_files.h"
#include "cli/dev_keys.h"
#include "cli/dev_mount.h"
#include "cli/dev_s3.h"
#include "cli/process.h"
#include "client/remote/remote_fs.h"
#include "common/admin/admin_client.h"
#include "common/auth/local_cluster.h"
#include "common/base/words.h"
#include "common/env/daemon.h"
#include "common/wire/command_session.h"

namespace lumeofs::cli {
namespace {

constexpr Nanos kHealthPatience = 60 * kSecond;
constexpr Nanos kStartPatience = 30 * kSecond;
constexpr Nanos kMountPatience = 60 * kSecond;
constexpr Nanos kStopPatience = 15 * kSecond;
constexpr int kTrouble = 1;
constexpr int kNotWhole = 3;

struct Place {
    std::string dir;
    DevShape shape;
    std::vector<DevDaemon> daemons;
};

int trouble(const Status& status) {
    std::fprintf(stderr, "lumeofs dev: %s\n", std::string(status.text()).c_str());
    return kTrouble;
}

std::string dir_of(const DevOptions& options) {
    return options.dir.empty() ? default_dev_dir() : absolute_path(options.dir);
}

// The processes; an embedded cluster has one, and that is its mount.
std::vector<DevDaemon> processes_of(const std::string& dir, const DevShape& shape) {
    return shape.embedded ? std::vector<DevDaemon>{} : daemons_of(dir, shape);
}

std::vector<DevDaemon> with_gateway(const Place& place) {
    std::vector<DevDaemon> all = place.daemons;
    if (place.shape.s3) all.push_back(s3_gateway_of(place.dir, place.shape));
    return all;
}

Result<Place> find_place(const DevOptions& options) {
    Place place;
    place.dir = dir_of(options);
    LFS_ASSIGN(place.shape, load_shape(place.dir));
    place.daemons = processes_of(place.dir, place.shape);
    return place;
}

pid_t pid_of(const DevDaemon& daemon) {
    return running_pid(daemon.pid_file, daemon.program, daemon.config_file);
}

// One `up` or `down` at a time; freed with the process.
Status lock_place(const std::string& dir) {
    FILE* file = std::fopen((dir + "/lock").c_str(), "ae");
    if (!file) return Status(Errc::io, "cannot write in " + dir);
    if (flock(fileno(file), LOCK_EX | LOCK_NB) != 0) {
        std::fclose(file);
        return Status(Errc::busy, "another lumeofs dev is running in " + dir);
    }
    return ok_status();  // the file stays open: the lock lives as long as we do
}

// The caller's wishes, on top of the existing layout.
Result<Place> plan_place(const DevOptions& options) {
    Place place;
    place.dir = dir_of(options);
    if (options.secure && options.insecure)
        return Status(Errc::config, "give either --secure or --insecure");
    // Without a home, the default is in a directory where anybody could have prepared it.
    if (struct stat info = {};
        options.dir.empty() && lstat(place.dir.c_str(), &info) == 0 && info.st_uid != geteuid())
        return Status(Errc::config, place.dir + " belongs to another user; use another --dir");
    auto known = load_shape(place.dir);
    if (!known && known.code() != Errc::noent) return known.status();
    if (known) place.shape = *known;
    DevShape& shape = place.shape;
    const DevShape before = shape;
    if (!known) shape.embedded = options.embedded, shape.secure = !options.insecure;
    if (options.secure || options.insecure) shape.insecure = options.insecure;
    shape.s3 = shape.s3 || options.s3;
    shape.metads = options.metads.value_or(shape.embedded ? 1 : shape.metads);
    shape.chunkds = options.chunkds.value_or(shape.chunkds);
    shape.base_port = options.base_port.value_or(shape.base_port);
    if (options.mount) shape.mount = absolute_path(*options.mount);
    if (shape.mount.empty()) shape.mount = place.dir + "/mnt";
    LFS_TRY(check_shape(shape));
    if (shape.embedded && shape.metads != 1) {
        return Status(Errc::config, "--embedded supports only one metadata server");
    }
    const bool other = (options.embedded && !shape.embedded) || (shape.secure && shape.insecure) ||
                       shape.metads != before.metads || shape.chunkds != before.chunkds ||
                       shape.base_port != before.base_port || shape.mount != before.mount;
    if (known && other) {
        return Status(Errc::config,
                      place.dir + " holds a cluster of " + std::to_string(before.metads) +
                          " metads and " + std::to_string(before.chunkds) + " chunkds from port " +
                          std::to_string(before.base_port) + " on, mounted at " + before.mount +
                          "; use another --dir, or lumeofs dev down --purge");
    }
    const auto lacks = [](const char* program) {
        return access((own_directory() + "/" + program).c_str(), X_OK) != 0;
    };
    if (shape.s3 && lacks("lumeofs-s3")) return program_missing("lumeofs-s3", "lumeofs-s3");
    if (shape.embedded && lacks("lumeofs-embedded")) return program_missing("lumeofs-embedded", "");
    place.daemons = processes_of(place.dir, shape);
    return place;
}

Status log_end(const DevDaemon& daemon, const std::string& what) {
    return Status(Errc::io,
                  daemon.name + " " + what + "; the end of " + daemon.log_file + ":\n" +
                      tail_of(daemon.log_file, 10));
}

Status spawn_daemon(const DevDaemon& daemon) {
    wait_for_dying(daemon.pid_file, kStopPatience);
    if (port_is_listened_on(daemon.port)) {
        return Status(Errc::config,
                      "port " + std::to_string(daemon.port) + " of " + daemon.name +
                          " is used by another program; choose another --base-port");
    }
    std::vector<std::string> words = daemon.arguments;
    words.insert(words.begin(), own_directory() + "/" + daemon.program);
    LFS_ASSIGN(const pid_t pid, start_program({words, daemon.log_file, true}));
    if (!write_whole_file(daemon.pid_file, std::to_string(pid) + "\n")) {
        end_process(pid, kSecond);
        return Status(Errc::io, "cannot write " + daemon.pid_file);
    }
    return ok_status();
}

Status wait_until_it_listens(const DevDaemon& daemon, Nanos deadline) {
    for (;;) {
        const pid_t pid = pid_of(daemon);
        if (pid == 0) return log_end(daemon, "ended");
        if (port_is_listened_on(daemon.port)) return ok_status();
        if (time_now() > deadline) return log_end(daemon, "is not listening");
        wait_for_end(pid, 20 * kMillisecond);
    }
}

// A metad also listens while it waits for its disk.
Status check_not_waiting(const Place& place, const DevDaemon& metad) {
    const std::string address = "127.0.0.1:" + std::to_string(metad.port);
    const ApiAnswer answer =
        AdminClient({address}, admin_key(place.dir, place.shape)).ask(address, {"GET", "/health"});
    return answer.json["waits_for"].is_null() ? Status() : Status(Errc::again, answer.error_text());
}

struct Health {
    bool all_online = false;  // every chunkd
    bool whole = false;       // and no copy and no vote is lacking
    std::string leader;       // name
    std::string text;         // why not, one line
};

Health health_of(AdminClient& admin, const Place& place, Nanos patience) {
    Health health;
    const ApiAnswer answer = admin.ask_leader({"GET", "/cluster/status"}, patience);
    if (!answer.is_ok()) {
        health.text = answer.error_text();
        return health;
    }
    const Json& status = answer.json;
    const size_t online = status["chunkds"]["online"].number();
    health.all_online = online >= place.shape.chunkds;  // some may have been added by hand
    health.whole = health.all_online && status["stable"].flag();
    health.leader = "metad" + parse_node_name(status["raft"]["leader_id"].text()).to_string();
    for (const Json& problem : status["problems"].items()) {
        health.text += (health.text.empty() ? "" : "; ") + problem["title"].text();
    }
    if (health.text.empty() && !health.all_online) {
        health.text = std::to_string(online) + " of " + std::to_string(place.shape.chunkds) +
                      " chunkds are online";
    }
    return health;
}

Status wait_until_online(const Place& place) {
    const Nanos deadline = time_now() + kHealthPatience;
    AdminClient admin(metads_of(place.shape), admin_key(place.dir, place.shape));
    for (;;) {
        const Health health = health_of(admin, place, kSecond);
        if (health.all_online) return ok_status();
        for (const DevDaemon& daemon : place.daemons) {
            if (pid_of(daemon) == 0) return log_end(daemon, "ended");
        }
        if (time_now() > deadline) {
            return Status(Errc::timedout, "the cluster did not become healthy: " + health.text);
        }
        look_again_later(100 * kMillisecond);
    }
}

// Ends these daemons; false if one lives on.
bool stop_daemons(const std::vector<DevDaemon>& daemons, const std::string& role) {
    std::vector<std::pair<pid_t, const DevDaemon*>> running;
    bool good = true;
    for (const DevDaemon& daemon : daemons) {
        if (daemon.role != role) continue;
        const pid_t pid = pid_of(daemon);
        if (pid == 0) {
            unlink(daemon.pid_file.c_str());
        } else {
            kill(pid, SIGTERM);  // all at once, then each is waited for
            running.emplace_back(pid, &daemon);
        }
    }
    for (const auto& [pid, daemon] : running) {
        if (wait_or_kill(pid, kStopPatience)) {
            unlink(daemon->pid_file.c_str());
        } else {
            std::fprintf(stderr,
                         "lumeofs dev: cannot stop %s (pid %d)\n",
                         daemon->name.c_str(),
                         static_cast<int>(pid));
            good = false;
        }
    }
    return good;
}

// Only the metads know it, so they run once more without keys.
Result<std::string> id_of_stopped_cluster(const Place& place) {
    const auto ask = [&place]() -> Result<std::string> {
        const std::span metads(place.daemons.data(), place.shape.metads);
        const Nanos deadline = time_now() + kStartPatience;
        for (const DevDaemon& metad : metads) LFS_TRY(spawn_daemon(metad));
        for (const DevDaemon& metad : metads) LFS_TRY(wait_until_it_listens(metad, deadline));
        const ApiAnswer status = AdminClient(metads_of(place.shape), std::nullopt)
                                     .ask_leader({"GET", "/cluster/status"}, kHealthPatience);
        if (!status.is_ok()) return log_end(metads[0], "gives no status: " + status.error_text());
        return status.json["cluster"]["id"].text();
    };
    Result<std::string> id = ask();
    if (!stop_daemons(place.daemons, "metad")) return Status(Errc::busy, "cannot add keys");
    return id;
}

// For a cluster that was made without keys. The stored shape decides whether it has them: the
// keys are written before it, and write_dev_files() completes the configurations at each start.
Status add_keys(Place* place) {
    std::string id;
    if (!place->shape.embedded) {
        LFS_ASSIGN(id, id_of_stopped_cluster(*place));
    }
    place->shape.secure = true;
    place->daemons = processes_of(place->dir, place->shape);
    LFS_TRY(make_metad_keys(place->dir, place->shape, id));
    unlink(s3_credentials_file(place->dir).c_str());
    return store_shape(place->dir, place->shape);
}

Status prepare_place(Place* place, bool demands_keys) {
    LFS_TRY(make_directories(place->dir));
    LFS_TRY(lock_place(place->dir));
    LFS_TRY(make_metad_keys(place->dir, place->shape, ""));
    LFS_TRY(write_dev_files(place->dir, place->shape));
    LFS_TRY(make_dev_files_private(place->dir, place->shape));
    // A cluster whose owner has configured authentication stays as it is.
    if (place->shape.secure || place->shape.insecure ||
        std::ranges::any_of(place->daemons, has_auth_section))
        return ok_status();
    // A restart with keys would cut off its mounts.
    if (mount_pid(place->dir, place->shape) != 0 ||
        std::ranges::any_of(with_gateway(*place), pid_of)) {
        const Status open(
            Errc::busy,
            "this cluster runs without keys, so every user of this host can read and change its "
            "files. To add keys, run `lumeofs dev down` and start it again");
        if (demands_keys) return open;
        trouble(open);
        return ok_status();
    }
    LFS_TRY(add_keys(place));
    return write_dev_files(place->dir, place->shape);
}

// A new file system belongs to root, who cannot even enter another user's mount.
Status give_root_to_user(const Place& place) {
    if (geteuid() == 0) return ok_status();
    client::ClientOptions options;
    options.metads = metads_of(place.shape);
    options.mount_path = wire::kCommandClient;
    client::RemoteFs fs(admin_key(place.dir, place.shape));
    LFS_TRY(fs.connect(options));
    return fs.claim_empty_root();
}

Status start_gateway(const Place& place, std::vector<DevDaemon>* started) {
    const DevDaemon gateway = s3_gateway_of(place.dir, place.shape);
    if (pid_of(gateway) != 0) return ok_status();
    LFS_TRY(make_s3_keys(place.dir, place.shape));
    LFS_TRY(spawn_daemon(gateway));
    started->push_back(gateway);
    return wait_until_it_listens(gateway, time_now() + kStartPatience);
}

Status bring_up(const Place& place, std::vector<DevDaemon>* started) {
    if (place.shape.embedded) {
        LFS_TRY(mount_cluster(place.dir, place.shape, kMountPatience));
        return wait_until_online(place);
    }
    const Nanos deadline = time_now() + kStartPatience;
    for (const DevDaemon& daemon : place.daemons) {
        if (place.shape.secure && daemon.node == kFirstChunkdNode) {
            for (const DevDaemon& metad : *started) LFS_TRY(wait_until_it_listens(metad, deadline));
            LFS_TRY(make_other_keys(place.dir, place.shape, kStartPatience));
        }
        if (pid_of(daemon) != 0) continue;
        LFS_TRY(spawn_daemon(daemon));
        started->push_back(daemon);
    }
    for (const DevDaemon& daemon : *started) LFS_TRY(wait_until_it_listens(daemon, deadline));
    LFS_TRY(wait_until_online(place));
    if (place.shape.s3) LFS_TRY(start_gateway(place, started));
    return mount_cluster(place.dir, place.shape, kMountPatience);
}

void print_place(const Place& place, const char* what) {
    std::printf("%s: %u metads, %u chunkds, mounted at %s\n",
                what,
                place.shape.metads,
                place.shape.chunkds,
                place.shape.mount.c_str());
    if (!place.shape.embedded) {
        std::printf(
            "Web:     http://127.0.0.1:%d/ is the dashboard, /api/v1/cluster/status its API\n",
            place.daemons[0].port + kDevHttpOffset);
    }
    if (place.shape.s3)
        std::printf("S3:      %s\n", s3_example_command(place.dir, place.shape).c_str());
    const std::string dir = place.dir == default_dev_dir() ? "" : " --dir " + place.dir;
    std::printf(
        "Status:  lumeofs status%s\n"
        "Stop:    lumeofs dev down%s\n",
        dir.c_str(),
        dir.c_str());
}

}  // namespace

int dev_up(const DevOptions& options) {
    auto place = plan_place(options);
    if (!place) return trouble(place.status());
    const bool fresh = load_shape(place->dir).code() == Errc::noent;
    Status status = prepare_place(&*place, options.secure);
    if (!status.is_ok()) return trouble(status);
    std::vector<DevDaemon> started;
    const bool was_mounted = mount_pid(place->dir, place->shape) != 0;
    status = bring_up(*place, &started);
    if (status.is_ok()) {
        if (const Status given = give_root_to_user(*place); !given.is_ok())
            trouble(given.with_context("cannot make you the owner of the mount"));
        const Status registered = auth::register_local_cluster(metads_of(place->shape), place->dir);
        if (!registered.is_ok())
            trouble(registered.with_context("further mounts will need the option key_file"));
    }
    if (status.is_ok()) {
        print_place(*place, started.empty() && was_mounted ? "already running" : "running");
        return 0;
    }
    trouble(status);
    if (!was_mounted) {
        ignore(unmount_cluster(place->dir, place->shape, false), "the first error was printed");
    }
    stop_daemons(started, "s3");
    stop_daemons(started, "chunkd");
    stop_daemons(started, "metad");
    if (fresh && started.empty()) unlink((place->dir + "/cluster.json").c_str());
    return kTrouble;
}

int dev_down(const DevOptions& options) {
    auto place = find_place(options);
    if (!place && place.code() == Errc::noent) {
        std::printf("nothing to do: %s\n", std::string(place.status().text()).c_str());
        return 0;
    }
    if (!place) return trouble(place.status());
    if (const Status locked = lock_place(place->dir); !locked.is_ok()) return trouble(locked);
    size_t running = 0;
    for (const DevDaemon& daemon : place->daemons) running += pid_of(daemon) != 0;
    // The mount is killed without a write-back only if the cluster cannot serve it.
    const auto has_majority = [&](const char* role) {
        int surplus = 0;
        for (const DevDaemon& daemon : place->daemons) {
            if (daemon.role == role) surplus += pid_of(daemon) != 0 ? 1 : -1;
        }
        return surplus > 0;
    };
    const bool cluster_runs =
        running == place->daemons.size() || (has_majority("metad") && has_majority("chunkd"));
    running += place->shape.embedded && mount_pid(place->dir, place->shape) != 0;
    const Status status = unmount_cluster(place->dir, place->shape, cluster_runs);
    if (!status.is_ok()) {
        trouble(status);
        if (is_mounted(place->shape.mount)) return kTrouble;
    }
    const bool ended = stop_daemons(with_gateway(*place), "s3") &&
                       stop_daemons(place->daemons, "chunkd") &&
                       stop_daemons(place->daemons, "metad");
    if (!ended) return kTrouble;
    auth::unregister_local_cluster(metads_of(place->shape), place->dir);
    if (options.purge) remove_dev_files(place->dir, place->shape);
    std::printf("%s: %zu daemons stopped\n", options.purge ? "down and deleted" : "down", running);
    return status.is_ok() ? 0 : kTrouble;
}

int dev_status(const DevOptions& options) {
    auto place = find_place(options);
    if (!place) return trouble(place.status());
    Health health;
    {
        AdminClient admin(metads_of(place->shape), admin_key(place->dir, place->shape));
        health = health_of(admin, *place, AdminClient::kElectionPatience);
    }
    const pid_t mount = mount_pid(place->dir, place->shape);
    const bool mounted = mount != 0 && is_mounted(place->shape.mount);
    const bool good = health.whole && mounted;
    if (options.json) {
        std::vector<Json> daemons;
        for (const DevDaemon& daemon : with_gateway(*place)) {
            daemons.push_back({{"name", daemon.name},
                               {"role", daemon.role},
                               {"node", daemon.node},
                               {"port", daemon.port},
                               {"pid", pid_of(daemon)}});
        }
        const Json out = {
            {"dir", place->dir},
            {"health", health.whole ? "healthy" : "trouble"},
            {"problems", health.text},
            {"leader", health.leader},
            {"mount", {{"path", place->shape.mount}, {"mounted", mounted}, {"pid", mount}}},
            {"daemons", daemons}};
        std::printf("%s\n", out.indented().c_str());
        return good ? 0 : kNotWhole;
    }
    std::printf("%s\n", health.whole ? "healthy" : ("problem: " + health.text).c_str());
    for (const DevDaemon& daemon : with_gateway(*place)) {
        const pid_t pid = pid_of(daemon);
        std::printf("%-10s 127.0.0.1:%-6u %s%s\n",
                    daemon.name.c_str(),
                    daemon.port,
                    pid != 0 ? ("pid " + std::to_string(pid)).c_str() : "not running",
                    daemon.name == health.leader ? "  leader" : "");
    }
    std::printf("%-10s %s %s\n",
                "mount",
                place->shape.mount.c_str(),
                mounted ? ("pid " + std::to_string(mount)).c_str() : "not mounted");
    return good ? 0 : kNotWhole;
}

// The daemon that the user named; `act` says what to do with it.
int with_daemon(const DevOptions& options, int (*act)(const Place&, const DevDaemon&)) {
    auto place = find_place(options);
    if (!place) return trouble(place.status());
    std::string names;
    for (const DevDaemon& daemon : with_gateway(*place)) {
        if (daemon.is_called(options.name)) return act(*place, daemon);
        names += " " + daemon.name;
    }
    return trouble(Status(Errc::inval, "no daemon '" + options.name + "'; known:" + names));
}

int dev_start(const DevOptions& options) {
    return with_daemon(options, [](const Place& place, const DevDaemon& daemon) {
        if (const pid_t pid = pid_of(daemon); pid != 0) {
            std::printf(
                "%s is already running (pid %d)\n", daemon.name.c_str(), static_cast<int>(pid));
            return 0;
        }
        Status status = spawn_daemon(daemon);
        if (status.is_ok()) status = wait_until_it_listens(daemon, time_now() + kStartPatience);
        if (status.is_ok() && daemon.role == "metad") status = check_not_waiting(place, daemon);
        return status.is_ok() ? 0 : trouble(status);
    });
}

int dev_stop(const DevOptions& options) {
    return with_daemon(options, [](const Place&, const DevDaemon& daemon) {
        return stop_daemons({daemon}, daemon.role) ? 0 : kTrouble;
    });
}

int dev_leader(const DevOptions& options) {
    auto place = find_place(options);
    if (!place) return trouble(place.status());
    AdminClient admin(metads_of(place->shape), admin_key(place->dir, place->shape));
    const Health health = health_of(admin, *place, AdminClient::kElectionPatience);
    if (health.leader.empty()) return trouble(Status(Errc::unavailable, health.text));
    std::printf("%s\n", health.leader.c_str());
    return 0;
}

int dev_healthy(const DevOptions& options) {
    auto place = find_place(options);
    if (!place) return trouble(place.status());
    AdminClient admin(metads_of(place->shape), admin_key(place->dir, place->shape));
    const Health health = health_of(admin, *place, 2 * kSecond);
    if (!health.whole) trouble(Status(Errc::unavailable, health.text));
    return health.whole ? 0 : kTrouble;
}

}  // namespace lumeofs::cli
