// SPDX-License-Identifier: Apache-2.0
#include "fuse/callers/group_lookup.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <string>
#include <utility>

#include "fuse/callers/control_groups.h"
#include "fuse/callers/pidfd.h"

namespace lumeofs::fusefs {
namespace {

// A lookup in the directory of a thread that has ended fails. It takes no lock of the thread's.
bool is_of_living_thread(const OwnedFd& directory) {
    struct stat found = {};
    return fstatat(directory.get(), ".", &found, 0) == 0;
}

}  // namespace

GroupLookup::GroupLookup(Loop& loop, bool may_use_pidfds)
    : loop_(loop),
      uses_pidfds_(may_use_pidfds && group_id_by_pidfd(open_thread_pidfd(gettid())).has_value()),
      recent_max_(std::min(kRecentThreads, static_cast<size_t>(sysconf(_SC_OPEN_MAX)) / 32)),
      reader_(make_io_threads(loop, 1)) {
    reader_->limit_waits(kSecond, nullptr);
}

std::optional<uint64_t> GroupLookup::known(pid_t thread) {
    if (thread <= 0) return 0;
    const Thread* entry = cached(thread);
    if (!uses_pidfds_) {
        const bool is_valid = entry != nullptr && loop_.now() - entry->read_at < kRememberedFor &&
                              is_of_living_thread(entry->fd);
        return is_valid ? std::optional(entry->group) : std::nullopt;
    }
    if (const auto group = entry != nullptr ? group_id_by_pidfd(entry->fd) : std::nullopt)
        return group;
    return group_id_by_pidfd(remember(thread, {open_thread_pidfd(thread)}).fd);
}

// The directory is opened first, so it is that of the thread that was read, or of one that has
// ended.
void GroupLookup::find(pid_t thread, std::function<void(uint64_t)> done) {
    const auto entry = std::make_shared<Thread>();
    entry->read_at = loop_.now();
    const auto read = [thread, entry] {
        const std::string directory = "/proc/" + std::to_string(thread);
        entry->fd = OwnedFd(open(directory.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC));
        entry->group = group_id_by_path(thread).value_or(0);
        return false;
    };
    waiting_.push_back(std::move(done));
    reader_->run(read, [this, thread, entry] {
        const auto answer = std::move(waiting_.front());
        waiting_.pop_front();
        answer(remember(thread, std::move(*entry)).group);
    });
}

const GroupLookup::Thread* GroupLookup::cached(pid_t thread) {
    if (const auto found = recent_.find(thread); found != recent_.end()) return &found->second;
    auto old = older_.extract(thread);
    return old ? &remember(thread, std::move(old.mapped())) : nullptr;
}

const GroupLookup::Thread& GroupLookup::remember(pid_t thread, Thread entry) {
    if (recent_.size() >= recent_max_) older_ = std::exchange(recent_, {});
    return recent_.insert_or_assign(thread, std::move(entry)).first->second;
}

}  // namespace lumeofs::fusefs
