// SPDX-License-Identifier: Apache-2.0
#include "cli/host_barrier.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <cstring>
#include <set>

#include "cli/format.h"
#include "cli/host_paths.h"
#include "cli/path_arguments.h"
#include "cli/process.h"
#include "common/admin/figures.h"
#include "common/base/cluster_id.h"
#include "common/base/text.h"

namespace lumeofs::cli {
namespace {

constexpr Nanos kIdentityPatience = 5 * kSecond;  // the mount answers from memory
constexpr Nanos kBarrierPatience = 2 * kMinute;
constexpr Nanos kBarrierSilence = 3 * kSecond;
constexpr size_t kBarrierFencesNamed = 3;

struct MountReply {
    int error = 0;
    std::string value = {};
};

// Makes only async-signal-safe calls. A child that hangs must not keep the caller's pipes open.
[[noreturn]] void read_attribute_and_exit(const char* point, const char* name, int pipe_end) {
    struct {
        int error = 0;
        std::array<char, size_t{64} * 1024> value;
    } reply;
    dup2(pipe_end, 0);
    closefrom(1);
    ssize_t size = 0;
    do {
        size = getxattr(point, name, reply.value.data(), reply.value.size());
    } while (size < 0 && errno == EINTR);
    if (size < 0) reply.error = errno;
    _exit(write(0, &reply, sizeof(int) + static_cast<size_t>(std::max<ssize_t>(size, 0))) < 0);
}

// Reads until the child has exited. False: the deadline came first.
bool read_reply_until(int pipe_end, Nanos deadline, std::string* reply) {
    for (Nanos left = 0; (left = deadline - time_now()) > 0;) {
        pollfd ready{pipe_end, POLLIN, 0};
        if (poll(&ready, 1, static_cast<int>(left / kMillisecond) + 1) <= 0) continue;
        std::array<char, 4096> part{};
        const ssize_t size = read(pipe_end, part.data(), part.size());
        if (size == 0) return true;
        if (size > 0) reply->append(part.data(), static_cast<size_t>(size));
    }
    return false;
}

MountReply ask_mount_within(const HostMount& mount, const char* attribute, Nanos patience) {
    std::array<int, 2> ends{};
    if (pipe2(ends.data(), O_CLOEXEC) != 0) return {errno};
    const pid_t child = fork();
    if (child == 0) read_attribute_and_exit(mount.point.c_str(), attribute, ends[1]);
    const int fork_error = errno;
    close(ends[1]);
    const Nanos began = time_now();
    std::string reply;
    bool has_ended = child < 0 || read_reply_until(ends[0], began + kBarrierSilence, &reply);
    if (!has_ended) {
        fmt::print(stderr, "lumeofs: waiting for the mount {}\n", printable(mount.point));
        has_ended = read_reply_until(ends[0], began + patience, &reply);
    }
    close(ends[0]);
    if (child < 0) return {fork_error};
    if (!has_ended) kill(child, SIGKILL);
    wait_for_end(child, kSecond / 10);
    if (!has_ended || reply.size() < sizeof(int)) return {ETIMEDOUT};
    MountReply result{0, reply.substr(sizeof(int))};
    std::memcpy(&result.error, reply.data(), sizeof(int));
    return result;
}

// An unknown cluster or volume counts as equal: a needless barrier only takes time.
class BarrierTarget {
public:
    BarrierTarget(Call& call, std::optional<uint32_t> group)
        : call_(call), group_(group ? std::optional(std::to_string(*group)) : std::nullopt) {}

    bool is_cluster(const std::string& id) {
        if (!cluster_ && call_.key()) cluster_ = cluster_id_text(*call_.key());
        if (!cluster_) cluster_ = ask("/cluster/status")["cluster"]["id"].text();
        return cluster_->empty() || id == *cluster_;
    }

    bool is_volume(const std::string& group) {
        if (!group_) group_ = find_group();
        return group_->empty() || group == *group_;
    }

private:
    Json ask(const char* path) { return call_.admin().ask_leader({"GET", path}).json; }

    std::string find_group() {
        const std::string named = call_["volume"].text();
        if (named.empty()) return call_.key() && call_.key()->role == Role::client ? "" : "0";
        const Json volumes = ask("/volumes");
        for (const Json& volume : volumes["items"].items()) {
            if (volume["name"].text() == named) return volume["group"].text();
        }
        return "";
    }

    Call& call_;
    std::optional<std::string> cluster_, group_;
};

ApiAnswer refuse_unconfirmed(const HostMount& mount, int error) {
    return api_error(409,
                     "conflict",
                     fmt::format("nothing was deleted, because the mount {} has not confirmed that "
                                 "its changes are durable: {}",
                                 mount.point,
                                 std::strerror(error)),
                     "lumeofs status; repeat the command, with --anyway if it does not depend on "
                     "changes made there");
}

ApiAnswer refuse_loss(const HostMount& mount) {
    std::string message = "nothing was deleted, because the mount " + mount.point +
                          " has lost changes, or cannot save them in a recovery directory";
    const MountReply figures = ask_mount_within(mount, kStatsAttribute, kIdentityPatience);
    const std::vector<Json> fences = Json::parse(figures.value)["fences"].items();
    for (size_t i = 0; i < std::min(fences.size(), kBarrierFencesNamed); ++i)
        message += "; " + fences[i]["text"].text();
    return api_error(409,
                     "lost",
                     message,
                     "check the files that were written there; then run lumeofs sync "
                     "--accept-loss " +
                         shell_word(mount.point) + " and repeat the command");
}

ApiAnswer sync_one_mount(const HostMount& mount) {
    const auto is_space = [](int error) { return error == ENOSPC || error == EDQUOT; };
    MountReply synced = ask_mount_within(mount, kSyncAttribute, kBarrierPatience);
    // The latest failure is reported first and only once, to every user. Only a fence that concerns
    // this one fails the second barrier too.
    if (is_space(synced.error) || synced.error == EIO) {
        fmt::print(stderr,
                   "lumeofs: warning: the mount {} could not write some changes: {}\n",
                   printable(mount.point),
                   std::strerror(synced.error));
        synced = ask_mount_within(mount, kSyncAttribute, kBarrierPatience);
    }
    if (synced.error == 0 || is_space(synced.error)) return {200, {}};
    return synced.error == EIO ? refuse_loss(mount) : refuse_unconfirmed(mount, synced.error);
}

ApiAnswer sync_if_of_target(const HostMount& mount, Call& call, BarrierTarget& target) {
    const Result<Source> source = parse_source(mount.source);
    const bool names_cluster_of_call = source && names_a_metad_of(*source, call);
    const MountReply cluster = ask_mount_within(mount, kClusterAttribute, kIdentityPatience);
    const bool is_private = cluster.error == EACCES || cluster.error == EPERM;
    if (is_private && !names_cluster_of_call) return {200, {}};
    if (cluster.error != 0) {
        // Only its source tells what a hung or dead mount shows.
        if (names_cluster_of_call && !is_private &&
            volume_name(source->volume) == volume_name(call["volume"].text()))
            return refuse_unconfirmed(mount, cluster.error);
        fmt::print(stderr,
                   "lumeofs: warning: not waiting for {}, a mount of {}: {}\n",
                   printable(mount.point),
                   printable(mount.source),
                   std::strerror(cluster.error));
        return {200, {}};
    }
    if (!names_cluster_of_call && !target.is_cluster(cluster.value)) return {200, {}};
    const MountReply volume = ask_mount_within(mount, kVolumeAttribute, kIdentityPatience);
    if (volume.error == 0 && !target.is_volume(volume.value)) return {200, {}};
    return sync_one_mount(mount);
}

}  // namespace

ApiAnswer sync_host_mounts(Call& call, std::optional<uint32_t> group) {
    if (call["anyway"].flag()) return {200, {}};
    const std::vector<HostMount> table = read_mount_table();
    BarrierTarget target(call, group);
    std::set<dev_t> asked;  // bind mounts share a client
    for (const HostMount& mount : table) {
        if (lumeofs_mount_at(table, mount.point) != &mount || !asked.insert(mount.device).second)
            continue;
        if (ApiAnswer answer = sync_if_of_target(mount, call, target); !answer.is_ok())
            return answer;
    }
    return {200, {}};
}

}  // namespace lumeofs::cli
