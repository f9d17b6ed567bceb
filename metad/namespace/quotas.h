// SPDX-License-Identifier: Apache-2.0
// Quotas: the checks of apply, and what a client is told so that it can check its writes (I22).
//
// Names are checked here, so no quota of inodes is ever passed. No directory below a quota is
// leased, so nothing of a name log is refused. Bytes that were written are never refused here.
// single-thread: the metad loop.
#pragma once

#include <memory>

#include "metad/namespace/ops/op.h"

namespace lumeofs::metad {

// Errc::dquot if `more` does not fit below `dir`. Quotas that are also over `from` do not count.
Errc check_quota(OpContext& ctx, InodeId dir, const Sums& more, InodeId from = {});
Errc check_growth(OpContext& ctx, const InodeRow& file, uint64_t size);
// From format 2 on, a file with several links is charged to the link below the most quotas.
// Checks a further link in `dir`. Errc::xdev: it would have links below unrelated quotas.
Errc check_link(OpContext& ctx, const InodeRow& file, InodeId dir);
// Errc::xdev: moving `tree` to `dir` could bring in links that are charged outside dir's quotas.
// Root is exempt.
Errc check_links_below(OpContext& ctx, const InodeRow& tree, InodeId dir);
bool takes_charge(Tables& t, const InodeRow& file, InodeId dir);
void keep_charge_in_quota(Tables& t, InodeRow& file);  // after it has lost the charged link
// Null: no quota of bytes is over it.
std::unique_ptr<wire::QuotaRoom> quota_room(Tables& t, InodeId ino);
// After each command: the grace of a soft limit begins when it is passed, and ends when it is not.
void follow_soft_limits(Tables& t);
void follow_soft_limits(Tables& t, RuleRow& rule);

}  // namespace lumeofs::metad
