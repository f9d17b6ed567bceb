// SPDX-License-Identifier: Apache-2.0
#include "fuse/guard/page_expiry.h"

#include <pthread.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <memory>
#include <semaphore>
#include <vector>

#include "common/env/boot_clock.h"
#include "fuse/guard/ledger_file.h"
#include "fuse/nodes/own_mount.h"

namespace lumeofs::fusefs {
namespace {

constexpr size_t kThreadsMax = 64;

struct Files {
    int device = -1;
    std::vector<InodeId> inodes;
    std::atomic<size_t> next = 0;
    std::binary_semaphore has_device{0};  // the latest thread, in a table of its own
};

// An invalidation waits for a page that the client has yet to read, so it needs a thread. That
// takes no lock but malloc's, so the guard can still fork. It may outlast a killed guard, and must
// not keep the descriptors by which others learn of that death.
void* invalidate(void* argument) {
    const std::unique_ptr<std::shared_ptr<Files>> owner(
        static_cast<std::shared_ptr<Files>*>(argument));
    Files& files = **owner;
    separate_thread("lumeofs-expiry", files.device);
    files.has_device.release();
    for (size_t at = files.next++; at < files.inodes.size(); at = files.next++)
        invalidate_pages(files.device, files.inodes[at].value);
    return nullptr;
}

}  // namespace

void PageExpiry::check(const GuardPacket& serving, int device) {
    const Bytes& init = serving.message.init_request;
    if (serving.message.ledger_version != client::CrashLedger::kVersion) return;
    const auto file = SharedMemory::map(OwnedFd::copy_of(serving.fds[kStateSlot].get()));
    if (!file) return;
    InitFlags flags;
    flags.offered(*reinterpret_cast<const fuse_in_header*>(init.data()), init.size());
    const Result<LedgerLayout> layout = LedgerLayout::of(*file, flags);
    if (!layout) return;
    const auto records = layout->records(*file);
    const Nanos deadline = client::CrashLedger::page_deadline(records);
    if (time_since_boot() < deadline || deadline == expired_) return;
    const auto files = std::make_shared<Files>();
    files->device = device;
    files->inodes = client::CrashLedger::files_that_expire(records);
    for (size_t i = 0; i < std::min(files->inodes.size(), kThreadsMax); ++i) {
        auto argument = std::make_unique<std::shared_ptr<Files>>(files);
        pthread_t thread = {};
        if (pthread_create(&thread, nullptr, invalidate, argument.get()) != 0) return;
        std::ignore = argument.release();
        pthread_detach(thread);
        files->has_device.acquire();
    }
    expired_ = deadline;
}

}  // namespace lumeofs::fusefs
