// SPDX-License-Identifier: Apache-2.0
// The writing side of the change log (docs/CHANGES.md; C1 to C5 in docs/design/HAZARDS.md).
// After each operation, its EditNotes become records in the same transaction.
// An operation that fails has changed no row, and a repeated request is not carried out, so neither
// adds a record. Nothing here can fail or refuse a change: a gap stands for what it cannot record.
// single-thread: the metad loop.
#pragma once

#include "metad/namespace/ops/op.h"
#include "metad/namespace/records/change_retention.h"

namespace lumeofs::metad {

// Beyond these, a gap stands for a change in the subtree that it concerns.
inline constexpr size_t kRecordedPathBytesMax = 16 * 1024;
inline constexpr uint32_t kLinksRecordedMax = 256;

bool is_logging_changes(Tables& t);
record::ChangeRetention change_retention(Tables& t);
// Before the directive is saved or erased.
Errc switch_change_log(Tables& t, const wire::ApplyDirectiveT& op);

// Records the operations of one author. It does nothing unless Tables::edits is on.
class ChangeRecorder {
public:
    ChangeRecorder(Tables& t, SessionId session) : t_(t), author_{session} {}
    ChangeRecorder(Tables& t, const wire::JobClientT& client);

    // The command has recorded so much that it should leave further operations to the next one.
    bool is_over_budget() const;
    // The operation that has just ended. `caller` is null if it has none.
    void record(const wire::CallerT* caller);
    // The same for `op`, which may name another user or none.
    void record(const wire::MutationOpUnion& op, const wire::CallerT* caller);

private:
    void record_names(const std::vector<NameEdit>& names);
    void record_inode(InodeId ino, uint32_t kinds);
    void append(ChangeRow& row);
    void append_gap(InodeId ino, const std::optional<ChangePlace>& place);

    Tables& t_;
    ChangeAuthor author_;
    bool knows_author_ = false;
};

// The tree has changed in ways that the log does not have.
void record_gap(Tables& t);

// The present names of an inode, or the first ones if they are too many or too long.
struct InodePlaces {
    std::vector<ChangePlace> places;
    bool is_complete = true;
};
InodePlaces change_places_of(Tables& t, InodeId ino, uint32_t limit = kLinksRecordedMax);

bool has_changes_to_drop(Tables& t, const wire::ApplyCleanupT& op, Nanos now);
bool drop_changes(Tables& t, const wire::ApplyCleanupT& op, Nanos now);  // some; false: none

}  // namespace lumeofs::metad
