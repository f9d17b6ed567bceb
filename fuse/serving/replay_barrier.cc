// SPDX-License-Identifier: Apache-2.0
#include "fuse/serving/replay_barrier.h"

#include <linux/fuse.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>

#include "common/base/assert.h"
#include "fuse/guard/device_gate.h"

namespace lumeofs::fusefs {
namespace {

// These are no part of a call, but new kernels name the thread that has set them off. A replay
// writes no page: it can only make the kernel write back those of a program.
bool is_from_kernel(const fuse_in_header& header, View request) {
    if (header.opcode == FUSE_WRITE && request.size() >= sizeof header + sizeof(fuse_write_in)) {
        const auto& write = *reinterpret_cast<const fuse_write_in*>(&header + 1);
        return (write.write_flags & FUSE_WRITE_CACHE) != 0;
    }
    return header.opcode == FUSE_RELEASE || header.opcode == FUSE_RELEASEDIR ||
           header.opcode == FUSE_FORGET || header.opcode == FUSE_BATCH_FORGET ||
           header.opcode == FUSE_INTERRUPT || header.opcode == FUSE_DESTROY;
}

}  // namespace

ReplayBarrier::Origin ReplayBarrier::origin_of(View request) const {
    const auto& header = *reinterpret_cast<const fuse_in_header*>(request.data());
    const bool has_identity = header.uid == 0 && header.gid == kReplayGroup;
    const bool is_marked = !is_clear() && static_cast<pid_t>(header.pid) == saved_.thread;
    if ((!has_identity && !is_marked) || is_from_kernel(header, request)) return Origin::program;
    if (is_marked && is_own_) return has_identity ? Origin::own_replay : Origin::refused;
    if (has_identity) return Origin::refused;
    return is_marked && has_thread() ? Origin::refused : Origin::program;
}

// After any other error of a lookup, the kernel drops the name and detaches the mounts below it.
int ReplayBarrier::refusal_of(uint32_t opcode) { return opcode == FUSE_LOOKUP ? ENOMEM : EPERM; }

void ReplayBarrier::begin(pid_t thread) {
    LFS_ASSERT(is_clear() && thread > 0);
    static const pid_t process = getpid();
    saved_.process = process;
    saved_.thread = thread;
    is_own_ = true;
    record();
    // A successor closes the gate before it reads the ledger: it sees the mark, or we stop here.
    pass_device_gate();
}

void ReplayBarrier::finish() {
    saved_.thread = 0;
    is_own_ = false;
    record();
}

bool ReplayBarrier::has_thread() const {
    return tgkill(saved_.process, saved_.thread, 0) == 0 || errno != ESRCH;
}

void ReplayBarrier::tick() {
    if (!is_clear() && !is_own_ && !has_thread()) finish();
}

void ReplayBarrier::note_cursor(uint32_t generation, uint64_t after, uint64_t session) {
    saved_.has_cursor = true;
    saved_.generation = generation;
    saved_.after = after;
    saved_.session = session;
    record();
}

void ReplayBarrier::record() {
    if (ledger_) ledger_->note_replays(saved_);
}

void ReplayBarrier::set_ledger(client::CrashLedger* ledger) {
    ledger_ = ledger;
    if (saved_.has_cursor || !is_clear()) record();
}

std::unique_ptr<wire::SavedReplaysT> ReplayBarrier::save() const {
    LFS_ASSERT(is_clear());
    return saved_.has_cursor ? std::make_unique<wire::SavedReplaysT>(saved_) : nullptr;
}

void ReplayBarrier::restore(const wire::SavedReplaysT& saved) {
    saved_ = saved;
    tick();
}

}  // namespace lumeofs::fusefs
