// SPDX-License-Identifier: Apache-2.0
#include "cli/interrupt.h"

#include <atomic>
#include <csignal>

namespace lumeofs::cli {
namespace {

std::atomic<bool> has_interrupt = false;

void note_interrupt(int) {
    has_interrupt = true;
    std::signal(SIGINT, SIG_DFL);
}

}  // namespace

void catch_interrupt() {
    if (std::signal(SIGINT, note_interrupt) == SIG_IGN) std::signal(SIGINT, SIG_IGN);
}

bool is_interrupted() { return has_interrupt; }

bool take_interrupt() { return has_interrupt.exchange(false); }

void release_interrupt() {
    if (std::signal(SIGINT, SIG_DFL) == SIG_IGN) std::signal(SIGINT, SIG_IGN);
    if (has_interrupt) std::raise(SIGINT);
}

}  // namespace lumeofs::cli
