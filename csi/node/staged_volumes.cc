// SPDX-License-Identifier: Apache-2.0
#include "csi/node/staged_volumes.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <filesystem>
#include <fstream>

#include "common/admin/json.h"
#include "common/admin/shared_mount.h"
#include "common/env/daemon.h"
#include "common/env/file_age.h"
#include "common/env/whole_file.h"
#include "csi/node/host_mounts.h"

namespace lumeofs::csi {
namespace {

constexpr const char* kMountFile = "mount.json";
constexpr const char* kVolumeKeyFile = "key";
constexpr Nanos kMountIdleAfter = 10 * kMinute;  // the kubelet repeats a call within about two

Result<StagedVolume::Lock> lock_mount_file(const std::string& directory, int operation) {
    const std::string path = directory + "/" + kMountFile;
    const int file = open(path.c_str(), O_RDONLY | O_CLOEXEC);
    if (file < 0) return system_failure("open " + path);
    StagedVolume::Lock lock(new int(file), [](const int* held) {
        close(*held);
        delete held;
    });
    if (flock(file, operation) != 0) return system_failure("lock " + path);
    return lock;
}

Status create_private_file(const std::string& path, const std::string& text) {
    const int file = open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (file < 0) return system_failure("create " + path);
    const bool is_written = write(file, text.data(), text.size()) == std::ssize(text);
    Status status = is_written ? Status() : system_failure("write " + path);
    close(file);
    return status;
}

}  // namespace

Result<StagedVolume> StagedVolume::create(const std::string& state_dir,
                                          const std::string& id,
                                          const MountRequest& request,
                                          const std::string& key) {
    StagedVolume made(fmt::format("{}/{}+{:x}", state_dir, id, system_random()));
    if (mkdir(made.directory_.c_str(), 0700) != 0)
        return system_failure("create " + made.directory_);
    const Json record = {{"source", request.source},
                         {"path", request.path},
                         {"options", request.options},
                         {"has_wider_mode", request.has_wider_mode}};
    Status status = create_private_file(made.directory_ + "/" + kVolumeKeyFile, key);
    if (status.is_ok())
        status = create_private_file(made.directory_ + "/" + kMountFile, record.compact());
    if (status.is_ok()) return made;
    made.remove();
    return status;
}

std::vector<StagedVolume> StagedVolume::list(const std::string& state_dir) {
    std::vector<StagedVolume> volumes;
    std::error_code error;
    std::filesystem::directory_iterator at(state_dir, error);
    for (; at != std::filesystem::directory_iterator(); at.increment(error)) {
        const std::string name = at->path().filename();
        if (name.contains('+'))
            volumes.push_back(StagedVolume(fmt::format("{}/{}", state_dir, name)));
    }
    return volumes;
}

std::optional<StagedVolume> StagedVolume::find(const std::string& state_dir,
                                               const std::string& id) {
    for (const StagedVolume& volume : list(state_dir)) {
        if (volume.id() == id) return volume;
    }
    return std::nullopt;
}

std::string StagedVolume::id() const {
    const size_t start = directory_.rfind('/') + 1;
    return directory_.substr(start, directory_.rfind('+') - start);
}

std::string StagedVolume::read(const char* name) const {
    const Result<std::string> text = read_whole_file(directory_ + "/" + name);
    return text ? *text : "";
}

MountRequest StagedVolume::request() const {
    const Json record = Json::parse(read(kMountFile));
    return {record["source"].text(),
            record["path"].text(),
            record["options"].text(),
            record["has_wider_mode"].flag()};
}

std::string StagedVolume::key() const { return read(kVolumeKeyFile); }

std::vector<std::string> StagedVolume::guard_arguments(const char* role) const {
    const MountRequest mount = request();
    const std::string key_file = key().empty() ? "none" : directory_ + "/" + kVolumeKeyFile;
    const std::string options = fmt::format("{},key_file=\"{}\"", mount.options, key_file);
    return {shared_mount::kFlag, role, directory_, mount.source, mount.path, "-f", "-o", options};
}

// In doubt it has one, because a mount without guards is discarded.
bool StagedVolume::has_guard() const {
    const int file =
        open((directory_ + "/" + shared_mount::kLockFile).c_str(), O_RDONLY | O_CLOEXEC);
    if (file < 0) return errno != ENOENT;
    struct flock whole = {};
    whole.l_type = F_WRLCK;
    fcntl(file, F_OFD_GETLK, &whole);
    close(file);
    return whole.l_type != F_UNLCK;
}

bool StagedVolume::has_served() const { return !read(shared_mount::kLockFile).empty(); }

Status StagedVolume::failure() const {
    const std::string report = read(shared_mount::kFailureFile);
    const auto code = static_cast<Errc>(std::atoi(report.c_str()));
    if (code == Errc::ok) return {Errc::io, "lumeofs-fuse has exited; see the node plugin's log"};
    const std::string text =
        without_option_values(report.substr(report.find(' ') + 1), request().options);
    if (code == Errc::acces && key().empty()) {
        // The client's own advice is for hosts.
        return {code,
                text.substr(0, text.find(": lumeofs join")) +
                    "; the PersistentVolume has no nodeStageSecretRef, which a StorageClass sets "
                    "with csi.storage.k8s.io/node-stage-secret-name and "
                    "csi.storage.k8s.io/node-stage-secret-namespace"};
    }
    if (code == Errc::noent || code == Errc::notdir) return {Errc::not_found, text};
    return {code == Errc::timedout ? Errc::unavailable : code, text};
}

// A record that is incomplete or gone has no mount to protect.
Result<StagedVolume::Lock> StagedVolume::use() const {
    Result<Lock> lock = lock_mount_file(directory_, LOCK_SH);
    if (lock.code() == Errc::noent) return Lock();
    note_use();
    return lock;
}

void StagedVolume::note_use() const {
    utimensat(AT_FDCWD, (directory_ + "/" + kMountFile).c_str(), nullptr, 0);
}

bool StagedVolume::is_idle() const {
    return file_age(directory_ + "/" + kMountFile) > kMountIdleAfter;
}

StagedVolume::Lock StagedVolume::lock_if_idle() const {
    if (!is_idle()) return nullptr;
    const Result<Lock> lock = lock_mount_file(directory_, LOCK_EX | LOCK_NB);
    return lock && is_idle() ? *lock : nullptr;
}

Status StagedVolume::renew() {
    for (const char* name : {shared_mount::kLockFile, shared_mount::kFailureFile})
        unlink((directory_ + "/" + name).c_str());
    const std::string next =
        fmt::format("{}+{:x}", directory_.substr(0, directory_.rfind('+')), system_random());
    if (rename(directory_.c_str(), next.c_str()) != 0)
        return system_failure("rename " + directory_);
    directory_ = next;
    return {};
}

void StagedVolume::remove() const {
    // A guard that is just starting may add its lock file.
    std::error_code error;
    std::filesystem::remove_all(directory_, error);
    if (error) std::filesystem::remove_all(directory_, error);
}

}  // namespace lumeofs::csi
