// SPDX-License-Identifier: Apache-2.0
// The digest over all tables in a defined order: equal states have equal digests, on any node (I4).
//
// Each value goes in with its type and length, each row with its table, so that no two different
// states run together to the same bytes. Reads everything; about two million rows a second.
// single-thread: the metad loop.
#pragma once

#include "common/base/result.h"
#include "metad/consensus/replicated_state.h"
#include "metad/namespace/sqlite/db.h"

namespace lumeofs::metad {

Result<uint64_t> digest_of(Db& db);

// The same of the next kRowsPerComparison rows at most, from `place` on, over the ends of tables.
// Indexes count as tables of their own: they are read without the rows that they lead to. But not
// those of a part of a table only, which serve the housekeeper.
//
// A place is the number of a table and the values of its order in the last row that was read, as
// they go into a digest; empty = the beginning. One that does not fit is the beginning.
inline constexpr uint32_t kRowsPerComparison = 1000;
inline constexpr size_t kBytesPerComparison = 256 * 1024;  // or a row more
Result<Compared> compare_rows(Db& db, View place, uint64_t seed);
// Changes by itself with the tables, their columns and their order, so that nobody can forget it.
// Metads compare only if it is equal: in a rolling upgrade the new ones would else give up good
// databases.
uint64_t digest_revision();

}  // namespace lumeofs::metad
