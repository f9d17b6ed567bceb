// SPDX-License-Identifier: Apache-2.0
// slow_link SECONDS HOST_FD SWITCH_FD ...: cables with a delay, for kernels without netem.
//
// Each pair of inherited, non-blocking tap descriptors is one cable. Frames from a host reach the
// switch SECONDS later; frames to a host pass at once. A round trip takes twice SECONDS.
#include <poll.h>
#include <sys/prctl.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <deque>
#include <string>
#include <string_view>
#include <vector>

#include "bench/monotonic_seconds.h"

namespace {

using lumeofs::monotonic_seconds;

struct Frame {
    double due;
    int to;
    std::string bytes;
};

// Returns false if the device is down, which drops the frame.
bool deliver(int tap, std::string_view frame) { return write(tap, frame.data(), frame.size()) > 0; }

}  // namespace

int main(int argc, char** argv) {
    if (argc < 4 || argc % 2 != 0) {
        fputs("usage: slow_link SECONDS HOST_FD SWITCH_FD ...\n", stderr);
        return 2;
    }
    prctl(PR_SET_TIMERSLACK, 1);
    const double delay = atof(argv[1]);
    std::vector<pollfd> taps;
    for (int i = 2; i < argc; ++i) taps.push_back({atoi(argv[i]), POLLIN, 0});
    std::deque<Frame> delayed;
    for (char buffer[65536];;) {
        for (; !delayed.empty() && delayed.front().due <= monotonic_seconds(); delayed.pop_front())
            deliver(delayed.front().to, delayed.front().bytes);
        const double left = delayed.empty() ? 0.5 : delayed.front().due - monotonic_seconds();
        const timespec wait{0, long(std::clamp(left, 0.0, 0.5) * 1e9)};
        if (ppoll(taps.data(), taps.size(), &wait, nullptr) <= 0) continue;
        for (size_t i = 0; i < taps.size(); ++i) {
            if (!taps[i].revents) continue;
            for (ssize_t size; (size = read(taps[i].fd, buffer, sizeof buffer)) > 0;) {
                const std::string_view frame(buffer, size_t(size));
                if (i % 2 == 1)
                    deliver(taps[i - 1].fd, frame);
                else
                    delayed.push_back(
                        {monotonic_seconds() + delay, taps[i + 1].fd, std::string(frame)});
            }
        }
    }
}
