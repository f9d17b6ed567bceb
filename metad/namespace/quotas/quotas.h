// SPDX-License-Identifier: Apache-2.0
// Quotas: the checks of apply, and what a client is told so that it can check its writes (I22).
//
// Committed names are checked here, and logged ones are covered by a loan (quota_loans.h). A check
// also fails if loans must be recalled first. Bytes that were written are never refused here.
//
//   I22  The usage of a user or group equals the inodes that it owns and that have a name, and the
//        lengths of the regular files among them. During the first count this holds for the inodes
//        that the count has passed. Only root's chown and a forfeited loan pass an inode limit.
//        No quota refuses what a client has acknowledged: a commit, a logged operation, or a copy
//        in a recovery directory. From format 3 on, a length includes the space reserved beyond it,
//        and the bytes of orphans with an active holder count too (orphans.h). From format 4 on,
//        holes are subtracted, for the inodes that their count has passed.
//
// single-thread: the metad loop.
#pragma once

#include <memory>

#include "metad/namespace/ops/op.h"

namespace lumeofs::metad {

// Errc::dquot if `more` does not fit below `dir`. Quotas that are also over `from` do not count.
Errc check_quota(OpContext& ctx, InodeId dir, const Sums& more, InodeId from = {});
// The file is to be at least `size` long, and to store at most `stored` bytes.
struct Growth {
    uint64_t size = 0;
    uint64_t stored = 0;
};
// Checks all quotas of the file. `source` is the file whose chunks it takes, if any.
Errc check_growth(OpContext& ctx, const InodeRow& file, Growth growth, const InodeRow& source = {});
// An orphan or a trashed inode is to get a name in `dir`. `freed` leaves the same quotas.
Errc check_first_name(OpContext& ctx, const InodeRow& row, InodeId dir, const Sums& freed = {});
// Loans must be recalled before `count` such inodes get a name there.
bool loans_obstruct_names(Tables& t, const InodeRow& row, InodeId dir, uint64_t count);
// Errc::dquot if `more` does not fit into the quotas of the inode's user and group.
Errc check_owners(OpContext& ctx, const InodeRow& row, const Sums& more);
Errc check_owners_of_new(OpContext& ctx, const InodeRow& parent);  // of the caller's new inode
// Root may give an inode to an owner whose quota is full, as on local file systems.
Errc check_new_owners(OpContext& ctx, const InodeRow& before, const InodeRow& after);
// From format 2 on, a file with several links is charged to the link below the most quotas.
// Checks a further link in `dir`. Errc::xdev: it would have links below unrelated quotas.
Errc check_link(OpContext& ctx, const InodeRow& file, InodeId dir);
// Errc::xdev: moving `tree` to `dir` could bring in links that are charged outside dir's quotas.
// Root is exempt.
Errc check_links_below(OpContext& ctx, const InodeRow& tree, InodeId dir);
bool takes_charge(Tables& t, const InodeRow& file, InodeId dir);
void keep_charge_in_quota(Tables& t, InodeRow& file);  // after it has lost the charged link
// Those of its directories, the nearest first, and then those of its user and group.
std::vector<RuleRow> quotas_of(Tables& t, const InodeRow& row);
// Those that would limit a new file of the caller in `dir`.
std::vector<RuleRow> quotas_for_caller(Tables& t, const wire::CallerT& caller, const InodeRow& dir);
// Sets `quota`, `owner_quotas`, `rooms` and `holes_are_free`.
void add_quota_rooms(Tables& t, InodeId ino, Reply* reply);
// After each command: the grace of a soft limit begins when it is passed, and ends when it is not.
// Returns the directories and owners that the command has charged.
std::set<InodeId> follow_soft_limits(Tables& t);
void follow_soft_limits(Tables& t, RuleRow& rule);

}  // namespace lumeofs::metad
