// SPDX-License-Identifier: Apache-2.0
#include "csi/controller/controller_command.h"

#include <sys/stat.h>
#include <unistd.h>

#include <csignal>
#include <future>
#include <thread>

#include "common/auth/key_file.h"
#include "common/base/log.h"
#include "common/base/quantities.h"
#include "common/env/daemon.h"
#include "common/env/file_system.h"
#include "csi/controller/controller_lease.h"
#include "csi/controller/controller_service.h"
#include "csi/controller/kubernetes_secrets.h"
#include "csi/controller/volume_files.h"
#include "csi/controller/volume_keys.h"
#include "csi/rpc/identity.h"

namespace lumeofs::csi {
namespace {

constexpr unsigned kControllerStopSeconds = 5;
constexpr Nanos kRemovalPoll = 100 * kMillisecond;
constexpr Nanos kApiRequestTimeout = 10 * kSecond;

Result<KubernetesApi> kubernetes_api(const CommandLine& given, Nanos timeout) {
    std::string url = given["--kube-api"];
    const char* host = std::getenv("KUBERNETES_SERVICE_HOST");
    const char* port = std::getenv("KUBERNETES_SERVICE_PORT");
    if (url.empty() && host && port) {
        LFS_ASSIGN(const std::string name, parse_host(host));
        url = fmt::format("https://{}:{}", name, port);
    }
    if (!url.starts_with("https://"))
        return Status(Errc::config, "outside a pod, --kube-api must be https://HOST:PORT");
    return KubernetesApi(
        url,
        given.value_or("--kube-credentials", "/var/run/secrets/kubernetes.io/serviceaccount"),
        timeout);
}

// Null without --lease.
Result<std::shared_ptr<ControllerLease>> controller_lease(const CommandLine& given) {
    if (!given.has("--lease")) return std::shared_ptr<ControllerLease>();
    const std::string text = given["--lease"];
    const size_t slash = text.find('/');
    if (slash == std::string::npos) return Status(Errc::config, "--lease must be NAMESPACE/NAME");
    const std::string lease_namespace = text.substr(0, slash), name = text.substr(slash + 1);
    LFS_TRY(check_id("the namespace in --lease", lease_namespace));
    LFS_TRY(check_id("the name in --lease", name));
    LFS_ASSIGN(const KubernetesApi api, kubernetes_api(given, ControllerLease::kRequestTimeout));
    return std::make_shared<ControllerLease>(api, lease_namespace, name);
}

Result<ClusterSettings> cluster_settings(const CommandLine& given) {
    const int keys = given.has("--key-file") + given.has("--key-secret");
    if (keys > 1 || keys != given.has("--secret-namespace") + given.has("--secret-dir")) {
        return Status(Errc::config,
                      "give one of --key-secret and --key-file, with one of --secret-namespace "
                      "and --secret-dir");
    }
    ClusterSettings settings;
    if (given.has("--metad")) {
        LFS_ASSIGN(settings.source, parse_source(given["--metad"]));
        while (settings.source.path.ends_with('/')) settings.source.path.pop_back();
    }
    if (keys == 0) {
        if (!settings.source.path.empty()) return settings;
        return Status(Errc::config, "give a key, or --metad HOST:/DIR for a cluster without keys");
    }
    if (given.has("--secret-dir")) {
        if (given["--secret-dir"].empty()) return Status(Errc::config, "--secret-dir is empty");
        settings.volume_keys = directory_secrets(given["--secret-dir"]);
    } else {
        LFS_TRY(check_id("--secret-namespace", given["--secret-namespace"]));
        LFS_ASSIGN(const KubernetesApi api, kubernetes_api(given, kApiRequestTimeout));
        settings.volume_keys = kubernetes_secrets(api, given["--secret-namespace"]);
    }
    if (const std::string file = given["--key-file"]; given.has("--key-file")) {
        settings.own_key_store = directory_secrets(parent_dir(file));
        settings.own_key_name = file.substr(file.rfind('/') + 1);
        return settings;
    }
    settings.own_key_store = settings.volume_keys;
    settings.own_key_name = given["--key-secret"];
    LFS_TRY(check_id("--key-secret", settings.own_key_name));
    if (settings.own_key_name.contains('.')) return settings;
    return Status(Errc::config, "--key-secret must contain a dot, unlike the Secrets of volumes");
}

// Repeats a step on a thread, and logs each new error. The step returns the time until the next.
class PeriodicTask {
public:
    PeriodicTask(const char* name, Nanos retry, const std::function<Result<Nanos>()>& step)
        : thread_([=, stopped = stop_.get_future()] {
              std::string logged;
              Nanos wait = 0;
              while (stopped.wait_for(std::chrono::nanoseconds(wait)) ==
                     std::future_status::timeout) {
                  const Result<Nanos> next = step();
                  const std::string error = next ? "" : public_text(next.status());
                  if (!next && error != logged) LFS_LOG(warn, "{}: {}", name, error);
                  logged = error;
                  wait = next ? *next : retry;
              }
          }) {}
    ~PeriodicTask() {
        stop_.set_value();
        thread_.join();
    }

private:
    std::promise<void> stop_;
    std::thread thread_;
};

Status serve_controller(const CommandLine& given) {
    LFS_ASSIGN(const Nanos interval,
               parse_duration(given.value_or("--interval", "5s"), kMillisecond));
    if (interval < kRemovalPoll || interval > kHour)
        return Status(Errc::config, "--interval must be from 100ms to 1h");
    if (!given.has("--endpoint")) return Status(Errc::config, "--endpoint is required");
    LFS_ASSIGN(ClusterSettings settings, cluster_settings(given));
    const std::string driver = given.value_or("--driver-name", kDefaultDriverName);
    std::optional<PersistentVolumes> persistent_volumes;
    if (const auto api = kubernetes_api(given, kApiRequestTimeout))
        persistent_volumes.emplace(*api, driver);
    // Declared first, so that it is released after the last operation.
    LFS_ASSIGN(const auto lease, controller_lease(given));
    std::optional<PeriodicTask> election;
    if (lease) {
        settings.is_active = [&lease] { return lease->is_held(); };
        election.emplace("leader election", kSecond, [&lease]() -> Result<Nanos> {
            LFS_TRY(lease->step());
            return ControllerLease::kStepInterval;
        });
    }
    Cluster cluster(settings);
    ControllerService service(cluster, persistent_volumes);
    Server server;
    LFS_TRY(add_identity(server, driver, settings.is_active));
    service.add_to(server);
    LFS_TRY(server.start({given["--endpoint"]}));
    LFS_LOG(info, "the controller listens at {}", given["--endpoint"]);

    const PeriodicTask rotation("renewing keys", interval, [&]() -> Result<Nanos> {
        if (!settings.is_active()) return interval;
        LFS_TRY(cluster.refresh_own_key(Call::lasting(kHour)));
        LFS_ASSIGN(const Operation op, cluster.begin(Call::lasting(kHour)));
        LFS_TRY(reissue_volume_keys(op));
        return interval;
    });
    TreeRemover remover;
    const PeriodicTask removal("removing deleted volumes", interval, [&]() -> Result<Nanos> {
        if (!settings.is_active()) return interval;
        LFS_ASSIGN(const Operation op, cluster.begin(Call::lasting(kHour)));
        LFS_ASSIGN(const bool is_busy, remover.advance(op));
        return is_busy ? kRemovalPoll : interval;
    });
    while (pause_daemon(kHour)) {
    }
    // During an outage the threads cannot end. The next controller completes their work.
    signal(SIGALRM, [](int) { _exit(kExitOk); });
    alarm(kControllerStopSeconds);
    server.stop(kSecond);
    return {};
}

}  // namespace

CommandSyntax controller_command() {
    return {"controller",
            "Create and delete volumes, their keys and their snapshots",
            {{"--endpoint=SOCKET", "Unix socket to listen at"},
             {"--metad=SOURCE", "HOST[,HOST...][:/DIR] (default: the servers in the key)"},
             {"--key-secret=NAME", "Secret with a key from `lumeofs token create --manage`"},
             {"--key-file=FILE", "The same in a file, which a rotation rewrites"},
             {"--secret-namespace=NAME", "Kubernetes namespace for the keys of volumes"},
             {"--secret-dir=DIR", "Write those keys to files instead"},
             {"--lease=NAMESPACE/NAME", "Elect one of several controllers with this Lease"},
             {"--kube-api=URL", "The API server (default: that of the pod)"},
             {"--kube-credentials=DIR", "Directory with token and ca.crt (default: the pod's)"},
             {"--interval=TIME", "Between checks for old keys and deleted files (default: 5s)"},
             {"--driver-name=NAME", "Name of the CSIDriver (default: csi.lumeofs)"}}};
}

int run_controller_command(const CommandLine& given) {
    block_daemon_signals();
    auth::forbid_cores();
    umask(077);
    const Status status = serve_controller(given);
    if (status.is_ok()) return kExitOk;
    fmt::print(stderr, "lumeofs-csi: {}\n", public_text(status));
    return status.code() == Errc::config || status.code() == Errc::inval ? kExitUsage
                                                                         : kExitFailure;
}

}  // namespace lumeofs::csi
