// SPDX-License-Identifier: Apache-2.0
#include "http/local_user.h"

#include <grp.h>
#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <pwd.h>
#include <unistd.h>

#include <algorithm>
#include <cstring>
#include <vector>

namespace lumeofs::http {
namespace {

void put_end(const sockaddr_storage& end, __be16* port, void* address) {
    const auto& four = reinterpret_cast<const sockaddr_in&>(end);
    const auto& six = reinterpret_cast<const sockaddr_in6&>(end);
    *port = four.sin_port;  // at the same place in both
    end.ss_family == AF_INET ? std::memcpy(address, &four.sin_addr, sizeof four.sin_addr)
                             : std::memcpy(address, &six.sin6_addr, sizeof six.sin6_addr);
}

}  // namespace

// A socket that was closed is said to be root's [95 whoever closes at once is root].
std::optional<uid_t> user_of_peer(int socket) {
    sockaddr_storage own = {}, peer = {};
    socklen_t own_size = sizeof own, peer_size = sizeof peer;
    if (getsockname(socket, reinterpret_cast<sockaddr*>(&own), &own_size) != 0 ||
        getpeername(socket, reinterpret_cast<sockaddr*>(&peer), &peer_size) != 0)
        return std::nullopt;
    struct {
        nlmsghdr head;
        inet_diag_req_v2 of;
    } question = {{sizeof question, SOCK_DIAG_BY_FAMILY, NLM_F_REQUEST, 0, 0}, {}};
    question.of.sdiag_family = static_cast<uint8_t>(peer.ss_family);
    question.of.sdiag_protocol = IPPROTO_TCP;
    put_end(peer, &question.of.id.idiag_sport, question.of.id.idiag_src);
    put_end(own, &question.of.id.idiag_dport, question.of.id.idiag_dst);
    std::ranges::fill(question.of.id.idiag_cookie, INET_DIAG_NOCOOKIE);
    struct {
        nlmsghdr head;
        inet_diag_msg found;
    } answer = {};
    const int kernel = ::socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC, NETLINK_SOCK_DIAG);
    if (kernel < 0) return std::nullopt;
    const bool is_answered = send(kernel, &question, sizeof question, 0) == sizeof question &&
                             recv(kernel, &answer, sizeof answer, MSG_DONTWAIT) == sizeof answer;
    close(kernel);
    if (!is_answered || answer.head.nlmsg_type != SOCK_DIAG_BY_FAMILY ||
        answer.found.idiag_state != TCP_ESTABLISHED || answer.found.idiag_inode == 0)
        return std::nullopt;
    return answer.found.idiag_uid;
}

bool is_trusted(uid_t user) {
    if (user == 0 || user == geteuid()) return true;
    std::vector<char> of_user(64 * 1024), of_group(1024 * 1024);
    passwd account = {}, *has_account = nullptr;
    group ours = {}, *has_group = nullptr;
    getpwuid_r(user, &account, of_user.data(), of_user.size(), &has_account);
    getgrnam_r("lumeofs", &ours, of_group.data(), of_group.size(), &has_group);
    if (!has_account || !has_group) return false;
    for (char** member = ours.gr_mem; *member != nullptr; ++member) {
        if (std::strcmp(*member, account.pw_name) == 0) return true;
    }
    return account.pw_gid == ours.gr_gid;
}

}  // namespace lumeofs::http
