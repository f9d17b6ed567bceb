// SPDX-License-Identifier: Apache-2.0
// The part of Session that connects to the kernel, as a mount's first client or as a successor.
#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <string>
#include <utility>

#include "client/mount.h"
#include "common/base/log.h"
#include "fuse/guard/device_gate.h"
#include "fuse/guard/request_journal.h"
#include "fuse/kernel/kernel_connection.h"
#include "fuse/kernel/kernel_mount.h"
#include "fuse/serving/session.h"

namespace lumeofs::fusefs {

Status Session::mount() {
    wire::GuardMessageT message;
    message.kind = GuardLink::Kind::mount;
    message.number = options_.mount_flags;
    guard_.send(message);
    auto mounted = guard_.await({GuardLink::Kind::mounted, GuardLink::Kind::failed});
    if (!mounted) return {Errc::io, "the guard process has died"};
    if (mounted->message.kind == GuardLink::Kind::failed) return {Errc::io, mounted->message.text};
    return connect(*mounted);
}

void Session::unmount() {
    guard_.send(GuardLink::Kind::unmount);
    if (!guard_.await({GuardLink::Kind::done})) abort();
    // This process may stay for long. Its descriptors would keep a connection that cannot be
    // aborted, and delay auto_unmount. Other threads still use the number of the device.
    const OwnedFd null(open("/dev/null", O_RDWR | O_CLOEXEC));
    if (session_ && null) dup3(null.get(), fuse_session_fd(session_), O_CLOEXEC);
    lifeline_ = {};
}

Status Session::connect(GuardPacket& packet) {
    init_request_ = packet.message.init_request;
    init_reply_ = packet.message.init_reply;
    if (!packet.fds[kDeviceSlot]) {
        if (packet.message.kind != GuardLink::Kind::start_after_crash)
            return {Errc::io, "the guard process has sent no connection"};
        // The mount has ended. These flags decide the layout of the ledger's file.
        init_flags_.offered(*reinterpret_cast<const fuse_in_header*>(init_request_.data()),
                            init_request_.size());
        stop();
        return {};
    }
    device_ = static_cast<dev_t>(packet.message.number);
    // The client of a shared mount gets the guard of its own container.
    has_old_guard_ = packet.message.ledger_version == 0 && !options_.is_shared;
    abort_file_ = std::move(packet.fds[kAbortSlot]);
    lifeline_ = std::move(packet.fds[kLifelineSlot]);
    LFS_ASSIGN(session_, new_libfuse_session(options_, operations(), this));
    fuse_custom_io io = {};  // libfuse copies it; newer releases have more members
    io.writev = write_reply;
    io.read = read_request;
    if (fuse_session_custom_io(session_, &io, packet.fds[kDeviceSlot].release()) != 0)
        return {Errc::io, "libfuse rejected the custom I/O functions"};
    LFS_TRY(initialize());
    start_notifier();
    return {};
}

// libfuse serves nothing before an INIT. A successor shows it the old one, and drops the reply.
Status Session::initialize() {
    const bool is_first = init_request_.empty();
    if (is_first) {
        Bytes first(kReceiveBytes);
        const ssize_t size = read(fuse_session_fd(session_), first.data(), first.size());
        if (size < static_cast<ssize_t>(sizeof(fuse_in_header)))
            return {Errc::io, std::string("cannot read /dev/fuse: ") + std::strerror(errno)};
        init_request_.assign(first.begin(), first.begin() + size);
    }
    Bytes request = init_request_;
    init_flags_.offered(*reinterpret_cast<const fuse_in_header*>(request.data()), request.size());
    loop_.run_and_wait([&] {
        dispatch(request);
        vfs_.parts().appends.set_segments_max(init_flags_.max_pages());
    });
    if (init_reply_.empty() || fuse_session_exited(session_) != 0)
        return {Errc::io, "libfuse and the kernel have not agreed on a protocol"};
    if (is_first && options_.idmap && !maps_ids())
        LFS_LOG(warn, "idmap has no effect: it needs Linux 6.12, allow_other and no squashing");
    return {};
}

ssize_t Session::read_request(int fd, void* into, size_t size, void* user) {
    const MutableView buffer(static_cast<uint8_t*>(into), std::min(size, kReceiveBytes));
    RequestJournal* journal = static_cast<Session*>(user)->request_journal_.get();
    return journal ? journal->receive(fd, buffer) : read_through_gate(fd, {{into, buffer.size()}});
}

// The first reply is INIT's.
ssize_t Session::write_reply(int fd, iovec* parts, int count, void* user) {
    auto* self = static_cast<Session*>(user);
    const bool is_first = !self->init_answered_;
    if (is_first) self->init_answered_ = true;  // later, other threads read it
    if (!is_first || count < 2) {
        pass_device_gate();
        const ssize_t sent = send_reply(fd, parts, count);
        const int error = errno;
        const uint64_t unique = static_cast<const fuse_out_header*>(parts[0].iov_base)->unique;
        if (unique != 0 && self->request_journal_) self->request_journal_->answered(unique);
        errno = error;
        return sent;
    }
    if (!self->init_reply_.empty()) {
        self->init_flags_.agreed(self->init_reply_);
        return static_cast<ssize_t>(parts[0].iov_len + parts[1].iov_len);
    }
    // allow_root and squashing both depend on the user of every request.
    const MountOptions& options = self->options_;
    const wire::ExportT* exported = self->vfs_.exported();
    const bool idmap = options.idmap && options.allow_other && !options.allow_root &&
                       (exported == nullptr || !exported->ids);
    self->init_flags_.add_to(
        static_cast<fuse_init_out*>(parts[1].iov_base), parts[1].iov_len, idmap, options.syncfs);
    const auto* reply = static_cast<const uint8_t*>(parts[1].iov_base);
    self->init_reply_.assign(reply, reply + parts[1].iov_len);
    return send_reply(fd, parts, count);
}

// Only if a thread that waits in the kernel can be set free: root has `umount -f` for that, too.
bool Session::can_notify() const { return abort_file_ || can_mount(options_); }

bool Session::opens_own_files() const {
    return can_notify() && geteuid() == 0 && init_flags_.skips_flush();
}

void Session::start_notifier() {
    if (!can_notify()) {
        LFS_LOG(warn,
                "mmap will not see other clients' writes: as root, run mount -t fusectl none "
                "/sys/fs/fuse/connections");
        return;
    }
    loop_.run_and_wait([&] {
        telling_ = std::make_unique<Telling>(loop_, *this, device_);
        vfs_.parts().pages.set_kernel_sizes(
            static_cast<uint64_t>(getpagesize()), [this](InodeId ino, uint64_t size) {
                const Task raise = [=, this] {
                    telling_->notifier.raise_size(number(ino), size, [] {});
                };
                if (!events_ || !events_->delays_attributes(ino, raise)) raise();
            });
        vfs_.parts().pages.set_kernel_files(
            {[this](InodeId ino, client::PageAction action, auto done) {
                 telling_->files.act(ino, action, std::move(done));
             },
             [this](int32_t thread, InodeId ino, auto done) {
                 inspector_->find_writable_mapping(
                     thread, device_, vfs_.shown_number(ino).value, [=, this](auto is_mapped) {
                         if (!stopping_) done(is_mapped);
                     });
             }});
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

void Session::abort() {
    if (!abort_file_ || options_.is_shared) return;
    [[maybe_unused]] const ssize_t written = write(abort_file_.get(), "1", 1);
}

}  // namespace lumeofs::fusefs
