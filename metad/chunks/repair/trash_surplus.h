// SPDX-License-Identifier: Apache-2.0
// TrashSurplus: finds the entries that the trash gives up before their time, so that programs which
// keep replacing their files cannot fill it. A file's lifetime is from its creation to its removal.
//
//   Versions    Of one owner's entries for one path with a lifetime below an hour, the three newest
//               and the oldest stay. So does one that lasted twice as long as all later ones but
//               one: a burst of replacements does not push out the file that it began with, even
//               if its last version stands for long.
//               Files that existed side by side are not versions of each other, so an entry goes
//               only if a later one was created after its removal.
//               A surplus directory takes its contents along, except those that lasted an hour.
//   Temporary   Of the entries with a lifetime below a minute, the newest `temporary_max` stay, and
//               all of the last ten minutes.
//
// A directory is purged only after its contents. The search is volatile: a new leader begins with
// the entries of the last hour. It only reads, and can be copied. single-thread: the metad loop.
#pragma once

#include <deque>
#include <vector>

#include "metad/namespace/reads/state_reads.h"

namespace lumeofs::metad {

class TrashSurplus {
public:
    static constexpr uint64_t kTemporaryMax = 100'000;
    explicit TrashSurplus(TreeReads& state, uint64_t temporary_max = kTemporaryMax)
        : state_(&state), temporary_max_(temporary_max) {}

    // One bounded step, at the cluster's time `now`. False: nothing is left to look at.
    bool search(Nanos now);
    // The entries of one Purge. They are returned again until they are gone.
    std::vector<uint64_t> next_batch();

private:
    struct Walk {
        TrashRow directory;
        TrashRow cursor;  // in its former contents
    };

    bool search_versions(Nanos now);
    void judge_versions(const TrashRow& newest, uint32_t count);
    void walk_directory();
    bool search_temporary(Nanos now);
    void give_up(const TrashRow& entry, const wire::AttrT& file);

    TreeReads* state_;
    uint64_t temporary_max_;
    Nanos last_search_ = 0;
    uint64_t versions_cursor_ = 0;
    uint64_t temporary_cursor_ = 0, temporary_end_ = 0;
    Nanos counted_at_ = 0;
    std::vector<Walk> walks_;
    std::deque<TrashRow> surplus_;
};

}  // namespace lumeofs::metad
