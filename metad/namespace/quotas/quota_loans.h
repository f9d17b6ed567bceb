// SPDX-License-Identifier: Apache-2.0
// Quota loans: inodes of a limited account that a session may create from memory (format 3).
//
//   B1  A session's loan covers the inodes that it may still create, and those in its log.
//   B2  No loan and no checked operation takes the usage plus all loans past the lowest limit.
//   B3  No operation fails because of a loan: the leader recalls the loans and tries it again.
//
// Applying a logged creation does not reduce the loan. The session states what it still needs with
// its next request, and the inode counts twice until then. Loans end before a soft limit is passed,
// so none exists when a grace period expires. single-thread: the metad loop.
#pragma once

#include <set>

#include "metad/namespace/ops/op.h"

namespace lumeofs::metad {

// Replaces the loans of ctx.session, and sets the reply's `quota_states`.
void settle_loans(OpContext& ctx, const wire::QuotaLoansT& request, Reply* reply);
// True if the loans must be recalled before `inodes` more are charged. Sets LoanTable::obstacle.
bool loans_obstruct(Tables& t, const RuleRow& rule, uint64_t inodes);
// Adds the states of the quotas that apply to these directories and owners, the nearest first.
void add_quota_states(Tables& t, const std::set<InodeId>& accounts, Reply* reply);

}  // namespace lumeofs::metad
