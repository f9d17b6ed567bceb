// SPDX-License-Identifier: Apache-2.0
#include "fuse/session.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <future>
#include <string>

#include "common/base/assert.h"
#include "common/base/log.h"
#include "common/env/daemon.h"
#include "fuse/callers.h"
#include "fuse/kernel_mount.h"

namespace lumeofs::fusefs {
namespace {

// The buffer that libfuse gives read(2): the largest write and its header.
constexpr size_t kReceiveBytes = Session::kMaxWriteBytes + 4096;
constexpr int kRequestsPerTask = 16;  // then others on the loop have their turn
// A program that has just been answered often asks again at once (the next name of a
// path), and waking this process costs more than most requests: 47 us of which 17 are left
// where this was measured.
constexpr int kLooks = 70;
constexpr int kRequestsAwaited = 8;   // in a row; then the loop looks at the network
constexpr int kLooksHere = 40;        // before those, at the device alone
constexpr Nanos kSoon = 100 * 1'000;  // after such a pause it is looked for the next time
constexpr std::chrono::milliseconds kTrialPatience{200};
constexpr Nanos kUnmountPatience = 5 * kSecond;
constexpr Nanos kUnmountLook = 500 * kMillisecond;
constexpr size_t kKeepWholeFrom = 64 * 1024;  // writes of this size keep the receive buffer

// libfuse splits options at commas, and a source may be a list of hosts.
std::string escaped(const std::string& text) {
    std::string out;
    for (char c : text) {
        if (c == ',' || c == '\\') out += '\\';
        out += c;
    }
    return out;
}

// The options that fusermount3 takes; the client looks after the other flags of atime.
std::string for_libfuse(const MountOptions& options) {
    std::string text = "fsname=" + escaped(options.source) + ",subtype=lumeofs,default_permissions";
    for (const std::string& context : options.contexts) text += "," + escaped(context);
    auto add = [&text](bool on, const char* name) {
        if (on) text += std::string(",") + name;
    };
    add(options.allow_other, "allow_other");
    add(options.allow_root, "allow_root");
    add(options.auto_unmount, "auto_unmount");
    add((options.mount_flags & MS_RDONLY) != 0, "ro");
    add((options.mount_flags & MS_NODEV) == 0, "dev");
    add((options.mount_flags & MS_NOSUID) == 0, "suid");
    add((options.mount_flags & MS_NOEXEC) != 0, "noexec");
    add((options.mount_flags & MS_SYNCHRONOUS) != 0, "sync");
    add((options.mount_flags & MS_DIRSYNC) != 0, "dirsync");
    add((options.mount_flags & MS_NOATIME) != 0, "noatime");
    return text;
}

}  // namespace

Session::Session(RealLoop& loop, client::Vfs& vfs, const MountOptions& options)
    : loop_(loop),
      vfs_(vfs),
      options_(options),
      known_nodes_(loop, system_random()),
      unmount_timer_(loop) {}

Session::Telling::Telling(RealLoop& loop, Session& session, dev_t device)
    : notifier(loop, session.session_),
      moved(loop, session, device, session.options_.mount_point),
      working(loop, session, device),
      expiry(loop, notifier, device, session.options_.mount_point) {}

Session::~Session() {
    if (mounted_ && !can_mount(options_)) {
        fuse_session_unmount(session_);
    } else if (mounted_ && !is_unmounted(fuse_session_fd(session_))) {
        unmount_kernel(options_);
    }
    guard_.reset();
    telling_.reset();
    if (session_) fuse_session_destroy(session_);
}

Status Session::mount() {
    const std::string kernel_options = for_libfuse(options_);
    fuse_args args = FUSE_ARGS_INIT(0, nullptr);
    fuse_opt_add_arg(&args, "lumeofs-fuse");
    fuse_opt_add_arg(&args, "-o");
    fuse_opt_add_arg(&args, kernel_options.c_str());
    session_ = fuse_session_new(&args, &operations(), sizeof(fuse_lowlevel_ops), this);
    fuse_opt_free_args(&args);
    if (!session_) {
        return Status(Errc::config, "libfuse rejected the mount options '" + kernel_options + "'");
    }
    int device = -1;
    if (can_mount(options_)) {
        LFS_ASSIGN(device, mount_kernel(options_));
    } else if (fuse_session_mount(session_, options_.mount_point.c_str()) == 0) {
        device = fuse_session_fd(session_);
    } else {
        return Status(
            Errc::io,
            "cannot mount on " + options_.mount_point +
                " (check that it is a directory, that /dev/fuse exists and that you may mount)");
    }
    mounted_ = true;
    fuse_custom_io io = {};  // libfuse copies it; newer releases have more members
    io.writev = write_reply;
    io.read = read_request;
    if (fuse_session_custom_io(session_, &io, device) != 0) {
        return Status(Errc::io, "libfuse rejected the custom I/O functions");
    }
    start_notifier();
    return ok_status();
}

// Only if a thread that waits in the kernel can be set free: root has `umount -f` for that, too.
void Session::start_notifier() {
    const dev_t device = device_number(options_.mount_point);
    guard_ = Guard::start(device);
    if (!guard_ && !can_mount(options_)) {
        LFS_LOG(warn,
                "mmap will not see other clients' writes: as root, run mount -t fusectl none "
                "/sys/fs/fuse/connections");
        return;
    }
    loop_.run_and_wait([&] {
        telling_ = std::make_unique<Telling>(loop_, *this, device);
        vfs_.set_kernel(
            [this](InodeId ino, auto ranges, auto done) {
                telling_->notifier.sweep(
                    number(ino), std::move(ranges), after_earlier(std::move(done)));
            },
            [this](InodeId ino, auto ranges, auto done) {
                telling_->notifier.forget_pages(
                    number(ino), std::move(ranges), after_earlier(std::move(done)));
            });
    });
}

// The first reply is INIT's.
ssize_t Session::write_reply(int fd, iovec* parts, int count, void* user) {
    auto* self = static_cast<Session*>(user);
    if (!self->init_answered_) {
        self->init_answered_ = true;
        if (count >= 2) {
            auto* reply = static_cast<fuse_init_out*>(parts[1].iov_base);
            self->init_flags_.add_to(reply, parts[1].iov_len);
        }
    }
    return send_reply(fd, parts, count);
}

ssize_t Session::read_request(int fd, void* into, size_t size, void* /*user*/) {
    return read(fd, into, std::min(size, kReceiveBytes));
}

// The kernel may keep names for long only if it was seen to give one back.
void Session::start_kernel_caches(Task done) {
    if (!options_.kernel_cache) return done();
    client::KernelCaches caches;
    caches.forget_attr = [this](InodeId ino) { forget_attributes(ino); };
    vfs_.set_kernel_caches(caches);
    const auto tested = [this, caches, done](bool works) {
        client::KernelCaches all = caches;
        all.expire_names = [this](InodeId dir, auto names, auto obeyed) {
            telling_->notifier.expire(number(dir), std::move(names), std::move(obeyed));
        };
        if (works) vfs_.set_kernel_caches(all);
        if (!works) LFS_LOG(info, "no cache invalidation: names are cached for 50 ms");
        done();
    };
    telling_&& init_flags_.expires_names() ? telling_->expiry.run(tested) : tested(false);
}

void Session::serve(const Task& usable) {
    const auto tested = std::make_shared<std::promise<void>>();
    const int device = fuse_session_fd(session_);
    const bool served = loop_.run_and_wait([&] {
        LFS_ASSERT(fcntl(device, F_SETFL, O_RDWR | O_NONBLOCK) == 0);
        loop_.watch(device, [this] { receive(); });
        unmount_timer_.repeat(kUnmountLook, [this] {
            stale_retries_.tick();
            if (std::exchange(quiet_, true)) let_unmount();
        });
        receive();
        start_kernel_caches([tested] { tested->set_value(); });
    });
    if (!served) return;
    // The trial is in the mount, and an unmount would find it busy.
    tested->get_future().wait_for(kTrialPatience);
    usable();
    std::unique_lock lock(end_mutex_);
    end_changed_.wait(lock, [this] { return ended_; });
    lock.unlock();
    loop_.run_and_wait([&] {
        loop_.unwatch(device);
        unmount_timer_.stop();
        if (!telling_) return;
        telling_->expiry.end();
        telling_->working.end();
        telling_->moved.end();
        telling_->notifier.end();
    });
}

// As long as there are requests; after some of them it goes to the end of the queue.
void Session::receive() {
    for (int i = 0; i < kRequestsPerTask; ++i) {
        if (receive_one()) continue;
        const bool expected = i < kRequestsAwaited && lively_ && alone_ && under_way_.empty();
        if (!expected || !loop_.await(kLooksHere, [this] { return receive_one(); })) return;
    }
    loop_.post([this] { receive(); });
}

// Before 6.16 the kernel forgets a page while a copy of it is still on its way here [62].
Task Session::after_earlier(Task done) {
    const Task drain = [this, done = std::move(done)] {
        int left = kBackgroundRequests;
        while (left > 0 && receive_one()) --left;
        done();
    };
    return [this, drain] { loop_.post(drain); };
}

// False: nothing is there, or the session has ended.
bool Session::receive_one() {
    if (stopping_) return false;
    if (receive_buffer_.empty() || buffer_taken_) {
        receive_buffer_ = Buffer::allocate(kReceiveBytes);
        buffer_taken_ = false;
    }
    fuse_buf received = {};
    received.mem = receive_buffer_.mutable_data();
    const int size = fuse_session_receive_buf(session_, &received);
    if (size == -EINTR) return true;
    if (size == -EAGAIN) return false;
    if (size <= 0) {  // unmounted
        end();
        return false;
    }
    quiet_ = false;
    auto* header = static_cast<fuse_in_header*>(received.mem);
    if (header->opcode == FUSE_INIT) init_flags_.offered(*header, received.size);
    raw_ = read_raw(*header, received.size);
    fuse_session_process_buf(session_, &received);
    if (!fuse_session_exited(session_)) return true;
    end();
    return false;
}

// umount(8) looks at the root of the mount before it unmounts, and goes on if it cannot. Without a
// cluster that look would take for ever. Called when nothing has come from the kernel for a while.
void Session::let_unmount() {
    for (const client::OpStatus& op : vfs_.waiting()) {
        if (op.name != "getattr" || op.ino != vfs_.root() || op.waited < kUnmountPatience) continue;
        if (command_of(op.pid).find("umount") == std::string::npos) continue;
        LFS_LOG(warn, "no metadata server responds: umount continues without checking the mount");
        vfs_.interrupt(op.op);
    }
}

void Session::lead_second_try(const RequestPtr& request, InodeId directory, Task then) {
    const pid_t thread = request->caller().pid;
    MovedDirectories* moved = moved_directories();
    if (!moved || moved->walk_by(thread)) return then();
    if (!is_renaming(thread))
        return moved->wait_for(directory, [=, this] { go_on(*request, then); });
    moved->lead_soon(directory);
    then();
}

void Session::forget_attributes(InodeId node) {
    constexpr off_t kNoPages = -1;
    fuse_lowlevel_notify_inval_inode(session_, number(node), kNoPages, 0);
}

Buffer Session::take_write_data(const fuse_bufvec& data) {
    const auto* bytes = static_cast<const uint8_t*>(data.buf[0].mem);
    const size_t size = data.buf[0].size;
    const uint8_t* start = receive_buffer_.data();
    const bool inside = bytes >= start && bytes + size <= start + receive_buffer_.size();
    if (size < kKeepWholeFrom || !inside) return Buffer::copy_of({bytes, size});
    buffer_taken_ = true;
    return receive_buffer_.slice(static_cast<size_t>(bytes - start), size);
}

void Session::stop() {
    stopping_ = true;
    if (session_) fuse_session_exit(session_);
    end();
}

void Session::end() {
    std::lock_guard lock(end_mutex_);
    ended_ = true;
    end_changed_.notify_all();
}

void Session::arrived(pid_t pid) {
    if (telling_) telling_->working.used_by(pid);
    if (under_way_.empty()) lively_ = loop_.now() - idle_since_ < kSoon;
    if (pid != 0) alone_ = std::exchange(last_pid_, pid) == pid;
}

void Session::watch(Request& request) {
    under_way_[request.raw()] = request.caller().op;
    fuse_req_interrupt_func(request.raw(), interrupted, this);
}

void Session::check_inside(const RequestPtr& request, Nodes nodes, Task then) {
    if (nodes[0] == 0) return then();
    vfs_.check_inside(request->caller(), inode(nodes[0]), [=, this](const Status& status) {
        if (!status.is_ok()) return request->error(status);
        go_on(*request, [&] { check_inside(request, {nodes[1]}, then); });
    });
}

void Session::take_from_kernel(Nodes nodes, Task then) {
    if (nodes[0] == 0) return then();
    const Task next = [=, this] { take_from_kernel({nodes[1]}, then); };
    KnownNodes::is_stand_in(node(nodes[0])) ? vfs_.take_from_kernel(inode(nodes[0]), next) : next();
}

// The kernel tells of a signal once. The next step of a request must hear of it too.
void Session::go_on(const Request& request, const Task& step) {
    const bool signalled = fuse_req_interrupted(request.raw()) != 0;
    step();
    if (signalled) vfs_.interrupt(request.caller().op);
}

void Session::answering(fuse_req_t req) {
    // libfuse's own registration first, so that interrupted() never meets a request that was
    // answered.
    if (under_way_.erase(req) != 0) fuse_req_interrupt_func(req, nullptr, nullptr);
    // Nothing is looked for while a request is under way: the daemons may need the processor for
    // it.
    if (!under_way_.empty()) return;
    idle_since_ = loop_.now();
    if (lively_) loop_.expect(kLooks);
}

void Session::interrupted(fuse_req_t req, void* user) {
    auto* self = static_cast<Session*>(user);
    auto it = self->under_way_.find(req);
    if (it == self->under_way_.end()) return;
    // Posted, never inline: libfuse holds the request's lock here, and an answer would take it.
    self->loop_.post([self, op = it->second] { self->vfs_.interrupt(op); });
}

}  // namespace lumeofs::fusefs
