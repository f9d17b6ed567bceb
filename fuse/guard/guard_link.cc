// SPDX-License-Identifier: Apache-2.0
#include "fuse/guard/guard_link.h"

#include <sys/socket.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <map>
#include <vector>

namespace lumeofs::fusefs {
namespace {

constexpr size_t kGuardPacketMax = 64 * 1024;
constexpr size_t kGuardFdsMax = 32;  // a later release may send more than kGuardSlots

struct Control {
    alignas(cmsghdr) char bytes[CMSG_SPACE(kGuardFdsMax * sizeof(int))] = {};
};

std::vector<OwnedFd> received_fds(msghdr& header) {
    std::vector<OwnedFd> fds;
    const cmsghdr* rights = CMSG_FIRSTHDR(&header);
    if (rights == nullptr || rights->cmsg_type != SCM_RIGHTS) return fds;
    for (size_t at = 0; at < rights->cmsg_len - CMSG_LEN(0); at += sizeof(int)) {
        int fd = -1;
        std::memcpy(&fd, CMSG_DATA(rights) + at, sizeof fd);
        fds.emplace_back(fd);
    }
    return fds;
}

}  // namespace

void GuardLink::send(wire::GuardMessageT message, Fds fds) const {
    std::vector<int> sent;
    message.descriptors = 0;
    for (const auto& [slot, fd] : fds) {
        if (fd < 0) continue;
        message.descriptors |= 1U << slot;
        sent.push_back(fd);
    }
    Bytes bytes = wire::encode_local(message);
    iovec part = {bytes.data(), bytes.size()};
    Control control;
    msghdr header = {};
    header.msg_iov = &part;
    header.msg_iovlen = 1;
    if (!sent.empty()) {
        header.msg_control = control.bytes;
        header.msg_controllen = CMSG_SPACE(sent.size() * sizeof(int));
        auto* rights = reinterpret_cast<cmsghdr*>(control.bytes);
        rights->cmsg_level = SOL_SOCKET;
        rights->cmsg_type = SCM_RIGHTS;
        rights->cmsg_len = CMSG_LEN(sent.size() * sizeof(int));
        std::memcpy(CMSG_DATA(rights), sent.data(), sent.size() * sizeof(int));
    }
    while (sendmsg(fd(), &header, MSG_NOSIGNAL) < 0) {
        if (errno != EINTR) return void(shutdown(fd(), SHUT_RDWR));
    }
}

void GuardLink::send(Kind kind, const std::string& text, Fds fds) const {
    wire::GuardMessageT message;
    message.kind = kind;
    message.text = text.substr(0, kGuardPacketMax / 2);
    send(std::move(message), std::move(fds));
}

void GuardLink::forward(const GuardPacket& packet) const {
    Fds fds;
    for (size_t slot = 0; slot < kGuardSlots; ++slot)
        fds[static_cast<GuardSlot>(slot)] = packet.fds[slot].get();
    send(packet.message, std::move(fds));
}

std::optional<GuardPacket> GuardLink::receive(bool waits) {
    if (!socket_) return std::nullopt;
    Bytes bytes(kGuardPacketMax);
    iovec part = {bytes.data(), bytes.size()};
    Control control;
    msghdr header = {};
    header.msg_iov = &part;
    header.msg_iovlen = 1;
    header.msg_control = control.bytes;
    header.msg_controllen = sizeof control.bytes;
    const ssize_t size = recvmsg(fd(), &header, MSG_CMSG_CLOEXEC | (waits ? 0 : MSG_DONTWAIT));
    // A reset only says that the other end has left something unread. Its last words follow.
    if (size < 0 && errno == ECONNRESET) return receive(waits);
    if (size < 0 && (errno == EINTR || errno == EAGAIN)) return std::nullopt;
    std::vector<OwnedFd> fds = size > 0 ? received_fds(header) : std::vector<OwnedFd>();
    bytes.resize(static_cast<size_t>(std::max<ssize_t>(size, 0)));
    Result<wire::GuardMessageT> message = wire::decode_guard_message(bytes);
    if (!message) {
        socket_ = {};
        return std::nullopt;
    }
    GuardPacket packet{std::move(*message), {}};
    for (size_t slot = 0, next = 0; slot < kGuardSlots && next < fds.size(); ++slot) {
        if ((packet.message.descriptors >> slot & 1) != 0)
            packet.fds[slot] = std::move(fds[next++]);
    }
    return packet;
}

std::optional<GuardPacket> GuardLink::await(std::initializer_list<Kind> kinds) {
    while (socket_) {
        std::optional<GuardPacket> packet = receive(true);
        if (packet && std::ranges::count(kinds, packet->message.kind) > 0) return packet;
    }
    return std::nullopt;
}

}  // namespace lumeofs::fusefs
