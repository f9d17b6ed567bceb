// SPDX-License-Identifier: Apache-2.0
#include "common/rpc/nng_descriptor.h"

#include <dirent.h>
#include <fcntl.h>
#include <linux/sockios.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <nng/nng.h>
#include <sys/eventfd.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <memory>

#include "common/rpc/frame_stream.h"

namespace lumeofs {
namespace {

bool same(const sockaddr_storage& socket, const nng_sockaddr& stream) {
    if (stream.s_family == NNG_AF_INET && socket.ss_family == AF_INET) {
        const auto& in = reinterpret_cast<const sockaddr_in&>(socket);
        return in.sin_port == stream.s_in.sa_port && in.sin_addr.s_addr == stream.s_in.sa_addr;
    }
    if (stream.s_family == NNG_AF_INET6 && socket.ss_family == AF_INET6) {
        const auto& in = reinterpret_cast<const sockaddr_in6&>(socket);
        return in.sin6_port == stream.s_in6.sa_port &&
               std::memcmp(&in.sin6_addr, stream.s_in6.sa_addr, sizeof in.sin6_addr) == 0;
    }
    return false;
}

bool is_socket_of(int fd, const nng_sockaddr& local, const nng_sockaddr& remote) {
    sockaddr_storage address{};
    socklen_t size = sizeof address;
    if (getsockname(fd, reinterpret_cast<sockaddr*>(&address), &size) != 0) return false;
    if (!same(address, local)) return false;
    size = sizeof address;
    if (getpeername(fd, reinterpret_cast<sockaddr*>(&address), &size) != 0) return false;
    return same(address, remote);
}

// The socket is new, so it has one of the highest numbers below the lowest that is free, unless a
// lower one was closed since. To look at all of them would cost more with each connection that is
// there already: seconds, when thousands of clients come back at once.
int find_socket(const nng_sockaddr& local, const nng_sockaddr& remote) {
    const int unused = eventfd(0, EFD_CLOEXEC);
    if (unused >= 0) ::close(unused);
    for (int fd = unused - 1; fd >= 0; --fd) {
        if (is_socket_of(fd, local, remote)) return fd;
    }
    const std::unique_ptr<DIR, int (*)(DIR*)> all(opendir("/proc/self/fd"), closedir);
    while (const dirent* entry = all ? readdir(all.get()) : nullptr) {
        const int fd = std::atoi(entry->d_name);
        if (is_socket_of(fd, local, remote)) return fd;
    }
    return -1;
}

template <typename Span>
msghdr message_of(const Span* spans, size_t count, iovec (&parts)[FrameWriter::kMaxPieces]) {
    for (size_t i = 0; i < count; ++i) {
        parts[i] = {const_cast<uint8_t*>(spans[i].data()), spans[i].size()};
    }
    msghdr message{};
    message.msg_iov = parts;
    message.msg_iovlen = count;
    return message;
}

}  // namespace

// A socket that was reset has no peer address any more.
Status NngDescriptor::open(nng_stream* stream) {
    nng_sockaddr local{};
    nng_sockaddr remote{};
    if (nng_stream_get_addr(stream, NNG_OPT_LOCADDR, &local) == 0 &&
        nng_stream_get_addr(stream, NNG_OPT_REMADDR, &remote) == 0) {
        errno = 0;
        const int found = find_socket(local, remote);
        if (found >= 0) fd_ = fcntl(found, F_DUPFD_CLOEXEC, 0);
        if (is_open()) return ok_status();
        if (errno == EMFILE || errno == ENFILE)
            return Status(Errc::busy, "no file descriptor for the connection");
    }
    return Status(Errc::disconnected, "Connection reset");
}

void NngDescriptor::close() {
    if (fd_ >= 0) ::close(fd_);
    fd_ = -1;
}

ssize_t NngDescriptor::receive(const MutableView* places, size_t count) {
    iovec parts[FrameWriter::kMaxPieces];
    msghdr message = message_of(places, count, parts);
    for (;;) {
        const ssize_t got = recvmsg(fd_, &message, MSG_DONTWAIT);
        if (got > 0) return got;
        if (got == 0) return kEnded;
        if (errno == EAGAIN || errno == EWOULDBLOCK) return 0;
        if (errno != EINTR) return kBroken;
    }
}

size_t NngDescriptor::send(const View* pieces, size_t count) {
    iovec parts[FrameWriter::kMaxPieces];
    const msghdr message = message_of(pieces, count, parts);
    const ssize_t sent = sendmsg(fd_, &message, MSG_DONTWAIT | MSG_NOSIGNAL);
    return sent > 0 ? static_cast<size_t>(sent) : 0;
}

size_t NngDescriptor::segment_bytes() const {
    int bytes = 0;
    socklen_t size = sizeof bytes;
    const bool known = getsockopt(fd_, IPPROTO_TCP, TCP_MAXSEG, &bytes, &size) == 0;
    return known ? static_cast<size_t>(bytes) : 0;
}

size_t NngDescriptor::available() const {
    int count = 0;
    return ioctl(fd_, SIOCINQ, &count) == 0 && count > 0 ? static_cast<size_t>(count) : 0;
}

uint64_t NngDescriptor::unacknowledged() const {
    int count = 0;
    const bool known = is_open() && ioctl(fd_, SIOCOUTQ, &count) == 0 && count >= 0;
    return known ? static_cast<uint64_t>(count) : UINT64_MAX;
}

}  // namespace lumeofs
