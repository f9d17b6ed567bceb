// SPDX-License-Identifier: Apache-2.0
// slow_disk FILE BYTES: mounts an in-memory image over FILE that behaves like a spinning disk.
//
// The disk has one head and no cache. A request costs the transfer time plus the access time; one
// that begins shortly after the head costs the transfer time of the gap instead. The cheapest
// queued request goes first, unless the oldest is overdue. A flush loses the head's position.
// Each line "ACCESS_SECONDS SECONDS_PER_BYTE" on stdin sets the speed, and is answered with the
// totals "BUSY_SECONDS SEEKS BYTES_READ BYTES_WRITTEN ZEROS_WRITTEN". The end of stdin unmounts.
#define FUSE_USE_VERSION 35
#include <fuse_lowlevel.h>
#include <poll.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <deque>
#include <optional>

#include "bench/monotonic_seconds.h"

namespace {

using lumeofs::monotonic_seconds;

constexpr double kOverdueSeconds = 0.25;
constexpr size_t kPage = 4096;

struct Request {
    fuse_req_t handle;
    bool writes;
    off_t offset;
    size_t size;
    double arrived = monotonic_seconds();
};

struct Disk {
    char* image = nullptr;
    off_t size = 0;
    double access_seconds = 0, seconds_per_byte = 0;
    std::deque<Request> queue;
    std::optional<Request> active;
    double free_at = 0;  // by the model, so that a late wake-up does not slow a full queue
    off_t head = 0;
    double busy_seconds = 0;
    size_t seeks = 0, bytes_read = 0, bytes_written = 0, zeros_written = 0;

    double positioning(const Request& request) const {
        if (request.offset < head) return access_seconds;
        return std::min(access_seconds, double(request.offset - head) * seconds_per_byte);
    }

    void start_next() {
        auto next = std::ranges::min_element(queue, {}, [&](auto& r) { return positioning(r); });
        if (monotonic_seconds() - queue.front().arrived > kOverdueSeconds) next = queue.begin();
        const double cost = positioning(*next) + double(next->size) * seconds_per_byte;
        seeks += positioning(*next) == access_seconds;
        busy_seconds += cost;
        (next->writes ? bytes_written : bytes_read) += next->size;
        free_at = std::max(free_at, next->arrived) + cost;
        head = next->offset + off_t(next->size);
        active = *next;
        queue.erase(next);
    }

    // Completes all requests that are due. Returns the seconds until the next one is.
    double advance() {
        while (active || !queue.empty()) {
            if (!active) {
                start_next();
                continue;
            }
            if (const double left = free_at - monotonic_seconds(); left > 0)
                return std::min(left, 0.5);
            if (active->writes)
                fuse_reply_write(active->handle, active->size);
            else
                fuse_reply_buf(active->handle, image + active->offset, active->size);
            active.reset();
        }
        return 0.5;
    }

    // Zeros over zeros are skipped: they take no memory.
    void store(off_t offset, const char* data, size_t length) {
        static const char zeros[kPage] = {};
        for (size_t at = 0; at < length; at += kPage) {
            const size_t part = std::min(kPage, length - at);
            char* to = image + offset + at;
            const bool is_zero = memcmp(data + at, zeros, part) == 0;
            zeros_written += is_zero ? part : 0;
            if (!is_zero || memcmp(to, zeros, part) != 0) memcpy(to, data + at, part);
        }
    }
} disk;

fuse_lowlevel_ops operations() {
    fuse_lowlevel_ops ops{};
    ops.init = [](void*, fuse_conn_info* connection) { connection->max_background = 32; };
    ops.getattr = [](fuse_req_t handle, fuse_ino_t, fuse_file_info*) {
        struct stat attributes {};
        attributes.st_mode = S_IFREG | 0600;
        attributes.st_nlink = 1;
        attributes.st_size = disk.size;
        fuse_reply_attr(handle, &attributes, 3600);
    };
    ops.read = [](fuse_req_t handle, fuse_ino_t, size_t size, off_t offset, fuse_file_info*) {
        if (offset + off_t(size) > disk.size) return void(fuse_reply_err(handle, EINVAL));
        disk.queue.push_back({handle, false, offset, size});
    };
    ops.write = [](fuse_req_t handle, auto, const char* data, size_t size, off_t offset, auto) {
        if (offset + off_t(size) > disk.size) return void(fuse_reply_err(handle, ENOSPC));
        disk.queue.push_back({handle, true, offset, size});
        disk.store(offset, data, size);
    };
    ops.fsync = [](fuse_req_t handle, fuse_ino_t, int, fuse_file_info*) {
        disk.head = disk.size;
        fuse_reply_err(handle, 0);
    };
    return ops;
}

bool handle_control_line() {
    char line[128];
    if (!fgets(line, sizeof line, stdin)) return false;
    sscanf(line, "%lf %lf", &disk.access_seconds, &disk.seconds_per_byte);
    printf("%f %zu %zu ", disk.busy_seconds, disk.seeks, disk.bytes_read);
    printf("%zu %zu\n", disk.bytes_written, disk.zeros_written);
    return fflush(stdout) == 0;
}

}  // namespace

int main(int argc, char** argv) {
    if (argc != 3) {
        fputs("usage: slow_disk FILE BYTES\n", stderr);
        return 2;
    }
    prctl(PR_SET_TIMERSLACK, 1);
    disk.size = atoll(argv[2]);
    const int flags = MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE;
    disk.image =
        static_cast<char*>(mmap(nullptr, size_t(disk.size), PROT_READ | PROT_WRITE, flags, -1, 0));
    if (disk.image == MAP_FAILED) {
        perror("mmap");
        return 1;
    }
    fuse_args args = FUSE_ARGS_INIT(1, argv);
    const fuse_lowlevel_ops ops = operations();
    fuse_session* session = fuse_session_new(&args, &ops, sizeof ops, nullptr);
    if (!session || fuse_session_mount(session, argv[1]) != 0) return 1;
    fuse_buf buffer{};
    pollfd inputs[] = {{STDIN_FILENO, POLLIN, 0}, {fuse_session_fd(session), POLLIN, 0}};
    while (!fuse_session_exited(session)) {
        const timespec wait{0, long(disk.advance() * 1e9)};
        if (ppoll(inputs, 2, &wait, nullptr) <= 0) continue;
        if (inputs[0].revents && !handle_control_line()) break;
        if (inputs[1].revents && fuse_session_receive_buf(session, &buffer) > 0)
            fuse_session_process_buf(session, &buffer);
    }
    fuse_session_unmount(session);
}
