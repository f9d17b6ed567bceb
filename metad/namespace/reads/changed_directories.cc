// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/reads/changed_directories.h"

#include <sys/stat.h>

#include <algorithm>
#include <vector>

#include "metad/namespace/state_machine.h"
#include "metad/namespace/tables/tables.h"

namespace lumeofs::metad {
namespace {

constexpr uint32_t kOldRowsPerStep = 400;  // and names
constexpr uint64_t kOldRowsAlwaysRead = 2000;
constexpr size_t kChangedDirectoriesMax = size_t{256} * 1024;

uint64_t time_of_view(uint64_t view) { return view == wire::kLiveView ? History::kNever : view; }

}  // namespace

ChangedDirectories::ChangedDirectories(InodeId top, uint64_t one, uint64_t other)
    : top_(top),
      earlier_(std::min(time_of_view(one), time_of_view(other))),
      later_(std::max(time_of_view(one), time_of_view(other))),
      so_far_{{later_, 0}} {}

bool ChangedDirectories::advance(StateMachine& state, const std::function<void()>& retry) {
    OldRowScan step;
    uint64_t rows_max = 0;
    const auto read = [&] {
        step = state.next_step(*this);
        rows_max = kOldRowsAlwaysRead + 2 * state.sums_below(top_).inodes();
    };
    if (!state.try_read(read, retry)) return false;
    so_far_.position = step.position;
    so_far_.rows += step.rows;
    so_far_.directories.merge(step.directories);
    if (step.position.keep < earlier_) {
        phase_ = Phase::complete;
    } else if (so_far_.rows > rows_max || so_far_.directories.size() > kChangedDirectoriesMax) {
        phase_ = Phase::abandoned;
        so_far_ = {};
    }
    return true;
}

OldRowScan TreeReads::next_step(const ChangedDirectories& scan) { return scan.read_step(tables()); }

// A row that the earlier view shows, and the later one does not, is kept for a snapshot in between.
OldRowScan ChangedDirectories::read_step(Tables& t) const {
    OldRowScan step{so_far_.position};
    OldRowPosition& at = step.position;
    if (at.row == 0) {
        Statement::Cursor previous = t.past.previous_keep.start(at.keep);
        at = {previous.next() ? previous.u64(0) : 0, History::kNever};
    }
    if (at.keep < earlier_) return step;
    for (auto row = t.past.old_inodes.start(at.keep, at.row); row.next();) {
        if (step.rows++ >= kOldRowsPerStep) return step;
        at.row = row.u64(0);
        const InodeId ino = row.id<InodeId>(1);
        if (row.u64(3) > earlier_ || row.u64(4) > later_) continue;
        if (S_ISDIR(row.u32(2))) step.directories.insert(ino);
        add_ancestors(t, ino, &step);
    }
    at.row = 0;
    return step;
}

// A file may have several names.
void ChangedDirectories::add_ancestors(Tables& t, InodeId ino, OldRowScan* step) const {
    for (std::vector<InodeId> left{ino}; !left.empty();) {
        const InodeId child = left.back();
        left.pop_back();
        for (auto place = t.past.places.start(child, earlier_); place.next();) {
            ++step->rows;
            const InodeId parent = place.id<InodeId>(0);
            if (!so_far_.directories.contains(parent) && step->directories.insert(parent).second)
                left.push_back(parent);
        }
    }
}

}  // namespace lumeofs::metad
