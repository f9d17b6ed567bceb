// SPDX-License-Identifier: Apache-2.0
// IncompleteFiles: finds the files with InodeFlags::kDataPending that no responsive client writes,
// and the marked files: those that have InodeFlags::kLostData, or of which a mount reports a loss.
//
// No index leads to them, so it scans the inodes in pages, the newest first. A fast pass follows an
// election or a fence. A client whose write-back fails returns its lease without either, so slow
// passes repeat while the metadata or the leases change. An idle volume is not scanned.
// A pass takes at most 1% of the loop's time. Most incomplete files are new, so after a fence the
// newest inodes are also scanned at once, without that limit.
// A mark that this leader has set is known without a scan.
// Files that only a snapshot or the trash has are ignored.
// single-thread: the metad loop.
#pragma once

#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "metad/jobs/base/job.h"
#include "metad/jobs/writer_facts.h"

namespace lumeofs::metad {

class IncompleteFiles final : public Job {
public:
    explicit IncompleteFiles(const JobContext& context);

    void tick() override;
    WriterFacts::Files facts() const;
    bool is_incomplete(InodeId ino) const;
    bool is_marked(InodeId ino) const;

private:
    enum class Pass : uint8_t { none, slow, fast };
    struct Scan {
        explicit Scan(Loop& loop) : next_page(loop) {}
        Timer next_page;
        Lifetime running;
        uint64_t pages = 0;
        Nanos work = 0;  // on the current page
    };
    void begin(Scan& scan);
    void scan_page(Scan& scan, InodeId below);
    bool is_listed(InodeId ino) const { return is_incomplete(ino) || is_marked(ino); }
    void note(InodeId ino);
    void read_reports();
    void drop_resolved();
    bool has_writer(InodeId ino) const;

    Leader& leader_;
    const SessionService& sessions_;
    Scan all_{leader_.loop}, newest_{leader_.loop};
    std::optional<uint64_t> seen_fence_;
    Pass pass_ = Pass::none;
    // When the last pass began: the last fence and whether unknown sessions could still attach,
    std::optional<std::pair<uint64_t, bool>> scanned_losses_;
    // and the time of the last command and the number of leases.
    std::pair<Nanos, size_t> scanned_activity_;
    std::vector<SessionId> fenced_;  // they may still hold leases
    std::set<InodeId> found_;
    InodeId checked_up_to_;
    std::set<InodeId> reported_;  // by mounts, which keep these marks themselves
    bool has_all_reports_ = true;
    Lifetime lifetime_;
};

}  // namespace lumeofs::metad
