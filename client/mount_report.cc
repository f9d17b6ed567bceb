// SPDX-License-Identifier: Apache-2.0
// The part of Mount that tells the leader its state with each renewal.
#include <algorithm>

#include "client/holdings.h"
#include "client/mount.h"
#include "common/base/release.h"

namespace lumeofs::client {
namespace {

constexpr size_t kFencesReported = 16;

void report_load(const RequestStats& stats, const Inodes& inodes, wire::RenewT* renewal) {
    renewal->release = own_release().name;
    for (const auto& [ino, inode] : inodes.all()) {
        if (inode->opens.handles() > 0) ++renewal->open_files;
    }
    for (const auto& [name, one] : stats.operations()) {
        renewal->operations += one.times.ever().count;
        (name == "write" ? renewal->bytes_written : renewal->bytes_read) += one.bytes;
    }
}

void report_losses(const Losses& losses, const LossKeeper& keeper, wire::RenewT* renewal) {
    renewal->lost_in_crash = losses.counts().lost_in_crash;
    for (const InodeId ino : keeper.marked()) renewal->marked.push_back(ino.value);
    for (const FenceStatus& fence : losses.fences()) {
        if (renewal->fences.size() == kFencesReported) break;
        auto& one = *renewal->fences.emplace_back(std::make_unique<wire::LossFenceT>());
        one.uid = fence.author.uid;
        one.group = fence.group_text();
        for (const InodeId ino : fence.inodes) one.inodes.push_back(ino.value);
        one.count = fence.count;
        one.stops_removal = fence.stops_removal;
        one.stops_creation = fence.stops_creation;
        one.binds_all = fence.binds_all;
    }
}

}  // namespace

// Empty if it confirms `lumeofs cluster stop`.
std::string Mount::why_stop_is_unconfirmed() {
    if (const Holdings held = holdings(); !held.empty()) return "holds " + held.describe();
    if (losses().check_unmount().is_ok()) return "";
    return "has lost changes; see `lumeofs sync --accept-loss`";
}

void Mount::report(wire::RenewT* renewal) {
    report_load(tracker.stats(), inodes_, renewal);
    renewal->kernel = kernel_release_;
    renewal->restarts = restarts_;
    renewal->is_host_stopping = is_host_stopping;
    if (why_ignores_syncfs) renewal->ignores_syncfs = why_ignores_syncfs();
    if (report_watch) renewal->watch = std::make_unique<wire::WatchReportT>(report_watch());
    renewal->confirms_stops = true;
    renewal->stop = meta_.cluster_stop();
    if (renewal->stop != 0) renewal->holding = why_stop_is_unconfirmed();
    confirmed_stop_ = renewal->holding.empty() ? renewal->stop : 0;
    renewal->unwritten_bytes = flusher_.dirty_bytes() + salvage.pending_bytes();
    if (salvage.pending() > 0) {
        renewal->stalled_ns = salvage.stalled_for();
        renewal->stalled_on = salvage.waits_for();
    }
    report_losses(inodes_.losses(), loss_keeper, renewal);
    for (const auto& [ino, inode] : inodes_.all()) {
        const Unwritten& unwritten = inode->unwritten;
        if (!inode->dirty() || unwritten.dirty_since() == 0) continue;
        const Nanos stalled = loop_.now() - unwritten.progressed_at();
        if (stalled <= std::max(renewal->stalled_ns, kDirtyAgeMax)) continue;
        // A write that only queues behind others is not stalled.
        if (!unwritten.allocation.under_way() && !unwritten.committing() &&
            !chunks_.is_retrying(ino))
            continue;
        renewal->stalled_ns = stalled;
        renewal->stalled_on = waits_for(ino);
    }
}

}  // namespace lumeofs::client
