// SPDX-License-Identifier: Apache-2.0
#include "metad/jobs/incomplete_files.h"

#include <sys/stat.h>

#include <algorithm>

#include "common/base/inode_flags.h"
#include "metad/jobs/base/paths.h"
#include "metad/service/namespace_service.h"
#include "metad/sessions/export_guard.h"
#include "metad/sessions/session_service.h"

namespace lumeofs::metad {
namespace {

constexpr uint32_t kInodesPerPage = 200;  // they are read again after each miss of the page cache
constexpr uint64_t kNewestInodePages = 500;
constexpr Nanos kFastScanPause = kMillisecond;       // 5 s for a million inodes
constexpr Nanos kSlowScanPause = 40 * kMillisecond;  // 200 s
constexpr Nanos kScanPausePerWork = 100;
constexpr size_t kIncompleteKept = 10'000;
constexpr size_t kIncompleteCheckedPerBeat = 500;
constexpr size_t kIncompleteNamed = 100;
constexpr uint32_t kRowsForIncompleteNames = 400;

}  // namespace

IncompleteFiles::IncompleteFiles(const JobContext& context)
    : leader_(context.parts.leader), sessions_(context.parts.sessions) {
    context.parts.names.on_marked = lifetime_.guard([this](InodeId ino) { note(ino); });
}

void IncompleteFiles::tick() {
    if (sessions_.recovery().is_running()) return;
    fenced_.clear();
    for (const auto& [id, session] : leader_.clients.sessions) {
        if (session.ending || session.lapse == Lapse::committed) fenced_.push_back(id);
    }
    const bool was_full = found_.size() == kIncompleteKept;
    drop_resolved();
    if (was_full && found_.size() < kIncompleteKept) scanned_losses_.reset();
    read_reports();
    const uint64_t fence = leader_.state.last_fence();
    if (std::exchange(seen_fence_, fence).value_or(fence) != fence) begin(newest_);
    // A fast pass is never restarted, so that it reaches the oldest inodes.
    if (pass_ == Pass::fast) return;
    const std::pair losses(fence, leader_.clients.leases.expects_strangers());
    const std::pair activity(leader_.state.last_now_ns(), leader_.clients.leases.count());
    const bool is_urgent = losses != scanned_losses_;
    if (!is_urgent && (pass_ == Pass::slow || activity == scanned_activity_)) return;
    scanned_losses_ = losses;
    scanned_activity_ = activity;
    pass_ = is_urgent ? Pass::fast : Pass::slow;
    begin(all_);
}

void IncompleteFiles::begin(Scan& scan) {
    scan.running.restart();
    scan.pages = 0;
    scan.next_page.start(kFastScanPause, [this, &scan] { scan_page(scan, InodeId{INT64_MAX}); });
}

void IncompleteFiles::scan_page(Scan& scan, InodeId below) {
    std::vector<InodeId> flagged;
    const auto read = [&] {
        constexpr uint32_t kFlags = InodeFlags::kDataPending | InodeFlags::kLostData;
        flagged = leader_.state.flagged_inodes(kFlags, &below, kInodesPerPage);
    };
    const Task retry = scan.running.guard([this, &scan, below] { scan_page(scan, below); });
    const Nanos began = leader_.loop.now();
    const bool is_read = leader_.state.try_read(read, retry);
    scan.work += leader_.loop.now() - began;
    if (!is_read) return;
    for (const InodeId ino : flagged) note(ino);
    const Nanos work = std::exchange(scan.work, 0);
    Nanos pause = kFastScanPause;
    if (&scan == &all_) {
        if (!below) pass_ = Pass::none;
        if (pass_ == Pass::slow) pause = kSlowScanPause;
        pause = std::clamp(kScanPausePerWork * work, pause, kSecond);
    } else if (++scan.pages == kNewestInodePages) {
        return;
    }
    if (below) scan.next_page.start(pause, [this, &scan, below] { scan_page(scan, below); });
}

void IncompleteFiles::note(InodeId ino) {
    if (found_.size() < kIncompleteKept && is_listed(ino)) found_.insert(ino);
}

// Operators delete what is listed, so a mount can report only files that it may write.
void IncompleteFiles::read_reports() {
    reported_.clear();
    has_all_reports_ = true;
    size_t checked = 0;
    for (const auto& [id, session] : leader_.clients.sessions) {
        const std::vector<uint64_t>& marked = session.traffic.marked;
        checked += marked.size();
        const bool is_skipped = checked > kIncompleteCheckedPerBeat;
        if (is_skipped || marked.size() == ClientTraffic::kInodesMax) has_all_reports_ = false;
        if (is_skipped) break;
        for (const uint64_t ino : marked) {
            if (!session.ending &&
                ExportGuard(leader_.clients, id).check_data(InodeId{ino}, true).is_ok())
                reported_.emplace(ino);
        }
    }
    for (const InodeId ino : reported_) note(ino);
}

void IncompleteFiles::drop_resolved() {
    auto next = found_.upper_bound(checked_up_to_);
    for (size_t i = 0; i < kIncompleteCheckedPerBeat && next != found_.end(); ++i) {
        checked_up_to_ = *next;
        next = is_listed(*next) ? std::next(next) : found_.erase(next);
    }
    if (next == found_.end()) checked_up_to_ = {};
}

bool IncompleteFiles::has_writer(InodeId ino) const {
    if (leader_.clients.leases.written(ino).empty())
        return leader_.clients.leases.stranger_may_hold(ino);
    return std::ranges::none_of(fenced_, [&](SessionId id) {
        return leader_.clients.leases.held(id, ino) == Lease::write;
    });
}

bool IncompleteFiles::is_incomplete(InodeId ino) const {
    if (has_writer(ino)) return false;
    const auto file = leader_.state.inode(ino);
    return file && file->nlink > 0 && (file->flags & InodeFlags::kDataPending) != 0;
}

bool IncompleteFiles::is_marked(InodeId ino) const {
    const auto file = leader_.state.inode(ino);
    return file && file->nlink > 0 && S_ISREG(file->mode) &&
           ((file->flags & InodeFlags::kLostData) != 0 || reported_.contains(ino));
}

WriterFacts::Files IncompleteFiles::facts() const {
    const bool is_whole = pass_ != Pass::fast && found_.size() < kIncompleteKept;
    WriterFacts::Files files{found_.size(), is_whole && has_all_reports_};
    Paths paths(leader_.state, kRowsForIncompleteNames);
    size_t looked_up = 0;
    for (const InodeId ino : found_) {
        if (++looked_up > kIncompleteNamed) break;
        // Operators delete what is listed, so a file that was just completed must not appear.
        if (is_listed(ino)) {
            files.first.push_back(paths.called(ino));
        } else {
            --files.count;
        }
    }
    return files;
}

}  // namespace lumeofs::metad
