// SPDX-License-Identifier: Apache-2.0
#include "fuse/working_directories.h"

#include <utility>

#include "fuse/callers.h"
#include "fuse/session.h"

namespace lumeofs::fusefs {
namespace {

constexpr Nanos kRoundPause = kSecond;
constexpr Nanos kPausePerProcess = kMillisecond;  // a look at one takes 5 us

bool is_gone(Errc code) { return code == Errc::noent || code == Errc::stale; }

}  // namespace

WorkingDirectories::WorkingDirectories(RealLoop& loop,
                                       Session& session,
                                       dev_t device,
                                       std::string mount_point)
    : session_(session),
      device_(device),
      mount_point_(std::move(mount_point)),
      threads_(loop),
      timer_(loop) {
    begin_round();
}

void WorkingDirectories::begin_round() {
    if (!round_.expired() || !std::exchange(used_, false))
        return timer_.start(kRoundPause, [this] { begin_round(); });
    const auto found = std::make_shared<InUse>();
    reading_ =
        threads_.start([found, device = device_] { *found = working_directories(device); },
                       [this, found] {
                           const Nanos pause = found->processes * kPausePerProcess;
                           timer_.start(std::max(kRoundPause, pause), [this] { begin_round(); });
                           check_names(found->inodes);
                       });
}

void WorkingDirectories::check_names(const std::set<uint64_t>& directories) {
    used_ = used_ || !directories.empty();
    std::set<InodeId> named;  // those, and all above them
    for (uint64_t directory : directories) {
        InodeId at{directory};
        while (const auto parent = session_.known_nodes().parent_of(at)) {
            if (!named.insert(at).second) break;
            at = *parent;
        }
    }
    const Round round = std::make_shared<char>();
    round_ = round;
    for (InodeId directory : named) check(directory, round);
}

void WorkingDirectories::check(InodeId directory, const Round& round) {
    const auto place = session_.known_nodes().place_of(directory);
    if (!place) return find(directory, round);
    auto compare = [=, this, alive = std::weak_ptr(alive_)](const Result<client::Attr>& attr) {
        const bool differs = attr.is_ok() ? attr->ino != directory : is_gone(attr.code());
        if (differs && !alive.expired()) find(directory, round);
    };
    session_.vfs().lookup({}, place->parent, place->name, compare);
}

void WorkingDirectories::find(InodeId directory, const Round& round) {
    auto tell = [=, this, alive = std::weak_ptr(alive_)](const Result<std::string>& path) {
        if (alive.expired()) return;
        Notifier& notifier = *session_.notifier();
        if (path.is_ok()) return notifier.walk(mount_point_ + *path, [round] {});
        if (!is_gone(path.code())) return;
        const auto old = session_.known_nodes().place_of(directory);
        session_.known_nodes().has_no_name(directory);
        if (old)
            notifier.forget(
                session_.number(old->parent), old->name, [] { return true; }, [] {});
    };
    session_.vfs().path_of(directory, tell);
}

}  // namespace lumeofs::fusefs
