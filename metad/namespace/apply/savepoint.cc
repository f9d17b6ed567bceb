// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/apply/savepoint.h"

#include "metad/namespace/apply/apply.h"

namespace lumeofs::metad {
namespace {

// A replay blocks the loop, so it must be short, and the pages that it reads must still be cached.
constexpr Nanos kSavepointAgeMax = 100 * kMillisecond;
constexpr size_t kReplayBytesMax = size_t{128} << 10;

}  // namespace

void ensure_savepoint(Tables& t, Nanos now) {
    if (t.savepoint && now - t.savepoint->taken_at < kSavepointAgeMax) return;
    release_savepoint(t);
    t.db.set_savepoint();
    t.savepoint = Tables::Savepoint{t.memory(), now, {}, 0, t.state.history};
}

void keep_for_replay(Tables& t, const std::vector<View>& commands) {
    Tables::Savepoint& savepoint = *t.savepoint;
    for (const View command : commands) savepoint.command_bytes += command.size();
    if (savepoint.command_bytes > kReplayBytesMax) return release_savepoint(t);
    for (const View command : commands)
        savepoint.commands.emplace_back(command.begin(), command.end());
    savepoint.history = t.state.history;
}

void undo_attempt(Tables& t) {
    t.db.roll_back_to_savepoint();
    t.restore(t.savepoint->memory);
    for (const Bytes& command : t.savepoint->commands) {
        if (t.db.failed()) return;
        metad::apply(t, LogIndex{t.state.applied + 1}, command);
    }
    t.tree.carry_up();
    if (t.state.history != t.savepoint->history)
        t.db.fail(Errc::io, "commands gave different replies when they were applied again");
}

void release_savepoint(Tables& t) {
    if (t.savepoint) t.db.release_savepoint();
    t.savepoint.reset();
}

}  // namespace lumeofs::metad
