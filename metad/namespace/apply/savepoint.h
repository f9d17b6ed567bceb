// SPDX-License-Identifier: Apache-2.0
// Undoes a batch of commands whose attempt was void (sqlite/db.h).
//
// SQLite copies each page at its first change after a savepoint, and consecutive batches change
// the same pages, so they share one savepoint. A void attempt returns to it and applies the earlier
// batches again, which gives the same state (I4). That happens in one task, so no reader sees the
// older state. Unlike a rollback of the transaction, it keeps the changed pages in SQLite's cache.
// Hints that are not replicated, such as Tables::truncated, may be noted twice.
// single-thread: the metad loop.
#pragma once

#include <vector>

#include "metad/namespace/tables/tables.h"

namespace lumeofs::metad {

// Before an attempt. Requires: a write transaction.
void ensure_savepoint(Tables& t, Nanos now);
// After an attempt that has applied `commands`.
void keep_for_replay(Tables& t, const std::vector<View>& commands);
// After a void attempt. Fails the database if the replay gives other replies.
void undo_attempt(Tables& t);
// Before a commit, and before commands that are applied outside an attempt.
void release_savepoint(Tables& t);

}  // namespace lumeofs::metad
