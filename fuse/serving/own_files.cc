// SPDX-License-Identifier: Apache-2.0
#include "fuse/serving/own_files.h"

#include <fcntl.h>
#include <linux/fuse.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <sstream>
#include <thread>

#include "client/mount.h"
#include "common/base/log.h"
#include "common/env/whole_file.h"
#include "fuse/nodes/own_mount.h"
#include "fuse/serving/session.h"

namespace lumeofs::fusefs {
namespace {

using client::PageAction;

constexpr uint64_t kOwnHandle = UINT64_MAX;
// It marks the requests where the kernel names no thread, and for the successor of a crashed
// client.
constexpr gid_t kOwnFileGroup = kReplayGroup + 1;
constexpr size_t kThreadsForEvictions = 8;  // a write-back may wait for long, so it never queues

struct Target {
    std::string mount_point;
    dev_t device = 0;
    uint64_t number = 0;
    uint32_t generation = 0;
    uint64_t shown_number = 0;
    bool has_one_handle = false;  // F_SETLEASE grants a write lease to no other file
};

// An open would break it, and its holder may die of the signal. The kernel takes milliseconds to
// list them.
bool may_have_write_lease(const Target& target) {
    if (!target.has_one_handle) return false;
    const Result<std::string> locks = read_whole_file("/proc/locks");
    if (!locks) return true;
    const std::string file = fmt::format(
        " {:02x}:{:02x}:{} ", major(target.device), minor(target.device), target.shown_number);
    std::istringstream lines(*locks);
    for (std::string line; std::getline(lines, line);) {
        const auto has = [&](std::string_view word) { return line.find(word) != line.npos; };
        if (has(file) && has(" LEASE ") && (has(" WRITE ") || has(" BREAKING "))) return true;
    }
    return false;
}

// An error of a write-back has reached the client already, as the error of its page.
bool act_on(const Target& target, PageAction action) {
    if (may_have_write_lease(target)) return false;
    const OwnedFd root(open_path(AT_FDCWD, target.mount_point, 0));
    if (!root || !is_on(root.get(), target.device)) return false;
    const OwnedFd mount(openat(root.get(), ".", O_RDONLY | O_DIRECTORY));
    const OwnedFd file(
        open_node(mount.get(), target.number, target.generation, O_RDONLY | O_NONBLOCK));
    if (!file) return false;
    if (action == PageAction::evict)
        return posix_fadvise(file.get(), 0, 0, POSIX_FADV_DONTNEED) == 0;
    // It returns before the write if it has found an earlier error, and reports that only once.
    constexpr unsigned kAll = SYNC_FILE_RANGE_WRITE_AND_WAIT;
    return sync_file_range(file.get(), 0, 0, kAll) == 0 ||
           sync_file_range(file.get(), 0, 0, kAll) == 0;
}

}  // namespace

void OwnFiles::act(InodeId ino, PageAction action, Done done) {
    if (has_ended_) return done(false);
    // Such a kernel asks for the attributes before each cached read, so nothing needs an eviction.
    if (!session_.opens_own_files()) return done(action == PageAction::evict);
    const auto [call, is_new] = calls_.try_emplace({ino, action});
    (call->second.job ? call->second.later : call->second.waiters).push_back(std::move(done));
    if (!is_new) return;
    action == PageAction::evict ? due_evictions_.push_back(call->first) : begin(call->first);
    begin_due();
}

void OwnFiles::begin_due() {
    const auto evictions = [this] {
        return std::ranges::count(running_, PageAction::evict, &Key::second);
    };
    while (!due_evictions_.empty() && static_cast<size_t>(evictions()) < kThreadsForEvictions) {
        begin(due_evictions_.front());
        due_evictions_.pop_front();
    }
}

// The outer thread reports to the loop, which needs the descriptors of the process.
void OwnFiles::begin(Key key) {
    Call& call = calls_.at(key);
    const Target target{session_.options().mount_point,
                        session_.device(),
                        session_.number(key.first),
                        session_.known_nodes().generation(key.first),
                        session_.vfs().shown_number(key.first).value,
                        session_.vfs().parts().pages.has_one_handle(key.first)};
    const auto run = [&call, target, key] {
        separate_thread("lumeofs-pages");
        call.thread = gettid();
        call.is_done = use_group(kOwnFileGroup) && act_on(target, key.second);
        call.thread = 0;
    };
    running_.push_back(key);
    call.job = threads_.start([run] { std::thread(run).join(); },
                              [this, key, &call] {
                                  call.has_returned = true;
                                  finish_if_released(key);
                              });
}

void OwnFiles::finish_if_released(Key key) {
    const auto found = calls_.find(key);
    if (found == calls_.end() || !found->second.has_returned || has_ended_) return;
    if (key.second == PageAction::write_back && handles_.contains(key.first)) return;
    const auto ended = calls_.extract(found);
    std::erase(running_, key);
    for (Done& done : ended.mapped().later) {
        calls_[key].waiters.push_back(std::move(done));
    }
    if (calls_.contains(key)) begin(key);
    begin_due();
    if (!ended.mapped().is_done && !std::exchange(has_failed_, true))
        LFS_LOG(
            warn,
            "cannot open a file through {}, so cached pages are dropped instead of written back",
            session_.options().mount_point);
    for (const Done& done : ended.mapped().waiters) done(ended.mapped().is_done);
}

bool OwnFiles::is_own(uint32_t uid, uint32_t gid, pid_t thread) const {
    const auto is_thread = [&](const Key& key) { return calls_.at(key).thread == thread; };
    return (uid == 0 && gid == kOwnFileGroup) ||
           (thread != 0 && std::ranges::any_of(running_, is_thread));
}

bool OwnFiles::answer(View request) {
    const auto& header = *reinterpret_cast<const fuse_in_header*>(request.data());
    const auto ino = [&] { return session_.inode(header.nodeid); };
    if (header.opcode == FUSE_RELEASE || header.opcode == FUSE_RELEASEDIR) {
        if (get_le<uint64_t>(request.data() + sizeof header) != kOwnHandle) return false;
        session_.reply(header.unique, 0);
        const auto open = handles_.find(ino());
        if (open == handles_.end() || --open->second > 0) return true;
        handles_.erase(open);
        finish_if_released({ino(), PageAction::write_back});
        return true;
    }
    return is_own(header.uid, header.gid, static_cast<pid_t>(header.pid)) && answer_own(request);
}

bool OwnFiles::answer_own(View request) {
    const auto& header = *reinterpret_cast<const fuse_in_header*>(request.data());
    const auto ino = [&] { return session_.inode(header.nodeid); };
    switch (header.opcode) {
        case FUSE_OPEN:
        case FUSE_OPENDIR: {
            fuse_open_out opened = {};
            opened.fh = kOwnHandle;
            opened.open_flags = FOPEN_KEEP_CACHE | FOPEN_DIRECT_IO | FOPEN_NOFLUSH;
            if (session_.reply(header.unique, 0, bytes_of(opened))) ++handles_[ino()];
            return true;
        }
        case FUSE_GETATTR: answer_attributes(header.unique, ino()); return true;
        // The kernel does not remember this answer for an ACL, and lets root pass.
        case FUSE_GETXATTR: session_.reply(header.unique, EACCES); return true;
        case FUSE_LOOKUP: session_.reply(header.unique, ENOMEM); return true;  // it is forgotten
        case FUSE_FLUSH: session_.reply(header.unique, 0); return true;
        default: return false;  // the write of a page names the thread that has caused it
    }
}

// For a check of permissions, which root passes. The invalidation makes the kernel discard them.
void OwnFiles::answer_attributes(uint64_t unique, InodeId ino) {
    session_.forget_attributes(ino);
    fuse_attr_out out = {};
    out.attr.mode = std::ranges::count(running_, ino, &Key::first) > 0 ? S_IFREG : S_IFDIR;
    session_.reply(unique, 0, bytes_of(out));
}

}  // namespace lumeofs::fusefs
