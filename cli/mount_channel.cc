// SPDX-License-Identifier: Apache-2.0
#include "cli/mount_channel.h"

#include <fcntl.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>

#include "cli/process.h"
#include "common/admin/mount_control.h"
#include "common/env/mount_table.h"

namespace lumeofs::cli {
namespace {

constexpr Nanos kMountChannelPatience = 10 * kSecond;
// A change may have to wait until the session of a failed host has ended.
constexpr Nanos kMountChangePatience = 2 * kMinute;

}  // namespace

Result<std::shared_ptr<MountChannel>> MountChannel::open(const std::string& path) {
    const std::vector<HostMount> table = read_mount_table();
    const HostMount* mount = lumeofs_mount_at(table, path);
    if (mount == nullptr) return Status(Errc::noent, path + " is not in a LumeoFS mount");
    for (size_t end = mount->point.size();; end = path.find('/', end + 1)) {
        const std::string dir = path.substr(0, end);
        const int fd = ::open(dir.c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
        if (fd >= 0) return std::make_shared<MountChannel>(fd, dir);
        const int error = errno;
        if (error == ENOTDIR)
            return Status(Errc::acces, "this needs a readable directory of the mount above " + dir);
        if (error != EACCES || end >= path.size())
            return Status(Errc::acces, "cannot open " + dir + ": " + std::strerror(error));
    }
}

MountChannel::~MountChannel() { close(fd_); }

ApiAnswer MountChannel::failure(int error) const {
    if (error != ENOTTY) return api_error(500, "failed", root_ + ": " + std::strerror(error));
    return api_error(
        409, "conflict", root_ + " is mounted by an older release", "lumeofs upgrade mount");
}

ApiAnswer MountChannel::exchange(const std::string& request) const {
    ControlMessage message;
    if (request.size() > sizeof message.text) return failure(ENAMETOOLONG);
    message.size = static_cast<uint32_t>(request.copy(message.text, sizeof message.text));
    std::string text;
    do {
        if (ioctl(fd_, kControlCommand, &message) != 0) return failure(errno);
        text.append(message.text,
                    std::min<size_t>(std::exchange(message.size, 0), sizeof message.text));
    } while (message.more != 0);
    const Json reply = Json::parse(text);
    if (reply["status"].is_null())
        return api_error(503, "unreachable", "the client of " + root_ + " was replaced; try again");
    return {static_cast<int>(reply["status"].number()), reply["body"]};
}

ApiAnswer MountChannel::ask(ApiRequest request) const {
    const std::string prefix = root_ == "/" ? root_ : root_ + "/";
    for (const char* key : {"path", "to"}) {
        if (request.arguments[key].is_null()) continue;
        const std::string path = request.arguments[key].text();
        if (path != root_ && !path.starts_with(prefix))
            return api_error(
                400, "bad_request", std::string(path).append(" is not below ").append(root_));
        request.arguments.set(key, path == root_ ? "/" : path.substr(prefix.size() - 1));
    }
    const std::string text = Json{{"route", request.method + " " + request.path},
                                  {"descriptor", fd_},
                                  {"arguments", request.arguments.set("root", root_)}}
                                 .compact();
    const Nanos end =
        time_now() + (request.method == "GET" ? kMountChannelPatience : kMountChangePatience);
    for (bool is_repeat = false;; is_repeat = true) {
        ApiAnswer answer = exchange(text);
        if (answer.status == kWriteCheckNeeded)
            answer = fsetxattr(fd_, kWriteCheckAttribute, "", 0, 0) == 0 ? exchange(text)
                                                                         : failure(errno);
        answer.is_repeat = is_repeat;
        if (answer.status != 503 || time_now() >= end) return answer;
        look_again_later(kSecond / 4);
    }
}

}  // namespace lumeofs::cli
