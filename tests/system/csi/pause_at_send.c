// SPDX-License-Identifier: Apache-2.0
// Preloaded: while a test listens at pause.sock, each TCP message waits until that test hangs up.
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <unistd.h>

ssize_t sendmsg(int fd, const struct msghdr* message, int flags) {
    int domain = 0;
    socklen_t size = sizeof domain;
    getsockopt(fd, SOL_SOCKET, SO_DOMAIN, &domain, &size);
    if (domain == AF_INET) {
        const struct sockaddr_un test = {AF_UNIX, "pause.sock"};
        const int link = socket(AF_UNIX, SOCK_STREAM, 0);
        char byte = 0;
        if (connect(link, (const struct sockaddr*)&test, sizeof test) == 0) recv(link, &byte, 1, 0);
        close(link);
    }
    return syscall(SYS_sendmsg, fd, message, flags);
}
