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
// Null: no quota of bytes is over it.
std::unique_ptr<wire::QuotaRoom> quota_room(Tables& t, InodeId ino);
// After each command: the grace of a soft limit begins when it is passed, and ends when it is not.
void follow_soft_limits(Tables& t);
void follow_soft_limits(Tables& t, RuleRow& rule);

}  // namespace lumeofs::metad
