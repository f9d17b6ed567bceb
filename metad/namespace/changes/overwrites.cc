// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/changes/overwrites.h"

#include "common/base/planted_bug.h"
#include "metad/namespace/changes/changes.h"
#include "metad/namespace/tables/overwriter_table.h"

namespace lumeofs::metad {
namespace {

bool tracks_overwriters(Tables& t) { return t.format().has(Feature::uncommitted_writes); }

void record_overwrites(Tables& t, ChangeRecorder& recorder, InodeId ino) {
    if (!is_logging_changes(t) || planted_bug("ns.overwrites_not_recorded")) return;
    t.edits.inodes.push_back({ino, InodeEdit::data});
    recorder.record(nullptr);
}

}  // namespace

void add_overwriter(Tables& t, InodeId ino, SessionId session) {
    if (tracks_overwriters(t)) OverwriterTable(t.late).add(ino, session);
}

void remove_overwriter(Tables& t, InodeId ino, SessionId session) {
    if (tracks_overwriters(t)) OverwriterTable(t.late).remove(ino, session);
}

void interrupt_overwrites(Tables& t, SessionId session) {
    if (!tracks_overwriters(t) || !is_logging_changes(t)) return;
    t.edits.work_bytes = 0;
    ChangeRecorder recorder(t, session);
    for (const InodeId ino : OverwriterTable(t.late).files_of(session)) {
        if (recorder.is_over_budget()) return record_gap(t);
        record_overwrites(t, recorder, ino);
    }
}

void end_overwrites(Tables& t, SessionId session) {
    interrupt_overwrites(t, session);
    if (tracks_overwriters(t)) OverwriterTable(t.late).remove_all(session);
}

void end_overwrites(Tables& t, std::span<const uint64_t> inodes) {
    if (!tracks_overwriters(t)) return;
    t.edits.work_bytes = 0;
    OverwriterTable overwriters(t.late);
    for (const uint64_t ino : inodes) {
        for (const SessionId session : overwriters.sessions_of(InodeId{ino})) {
            ChangeRecorder recorder(t, session);
            if (recorder.is_over_budget()) return;
            record_overwrites(t, recorder, InodeId{ino});
            overwriters.remove(InodeId{ino}, session);
        }
    }
}

}  // namespace lumeofs::metad
