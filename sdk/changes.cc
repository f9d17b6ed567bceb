// SPDX-License-Identifier: Apache-2.0
// The work of lumeofs_read_changes (work.h). A cursor has the generation in its highest byte.
#include <sys/stat.h>

#include <algorithm>
#include <span>

#include "client/mount.h"
#include "sdk/paths.h"
#include "sdk/work.h"

namespace lumeofs::sdk::work {
namespace {

static_assert(sizeof(lumeofs_change) == 8'264, "programs count on it");
static_assert(LUMEOFS_CHANGE_ATTRIBUTES == static_cast<int>(wire::ChangeKind::MAX));

constexpr int kCursorNumberBits = 56;
constexpr size_t kChangesPerCallMax = 1'000;

uint64_t packed_cursor(uint32_t generation, uint64_t number) {
    return (uint64_t{generation} << kCursorNumberBits) | number;
}

void show_change(const wire::ChangeRecordT& record, uint32_t generation, lumeofs_change* out) {
    *out = {};
    out->cursor = packed_cursor(generation, record.number);
    out->time_ns = record.time_ns;
    if (std::max(record.path.size(), record.old_path.size()) >= sizeof out->path) return;  // a gap
    out->ino = record.ino;
    out->replaced_ino = record.replaced;
    out->kind = record.exchange ? LUMEOFS_CHANGE_EXCHANGED : static_cast<uint32_t>(record.kind);
    out->type = uint32_t{record.type} << 12;
    record.path.copy(out->path, record.path.size());
    record.old_path.copy(out->old_path, record.old_path.size());
    if (record.kind == wire::ChangeKind::attributes && record.path.empty()) out->path[0] = '.';
}

void fetch_changes(const CallPtr& call,
                   const wire::ReadChangesT& op,
                   uint64_t* cursor,
                   std::span<lumeofs_change> room) {
    const auto take = [=](const wire::ChangePageT& page) {
        if (page.is_off) return call->end(Status(Errc::nodata, "the change log is off"));
        if (page.records.empty() && !page.at_end) {
            wire::ReadChangesT next = op;
            next.generation = page.generation;
            next.after = page.after;
            return fetch_changes(call, next, cursor, room);
        }
        if (page.records.size() > room.size()) return call->end(Errc::io);
        for (size_t i = 0; i < page.records.size(); ++i)
            show_change(*page.records[i], page.generation, &room[i]);
        *cursor = packed_cursor(page.generation, page.after);
        call->end(static_cast<int64_t>(page.records.size()));
    };
    client::Mount& mount = call->vfs.parts();
    client::Caller caller = call->caller;
    const auto done = mount.tracker.track<wire::ChangePageT>(
        caller, "read_changes", InodeId{op.below}, call->then(take));
    mount.meta().query(caller, op, [done](client::MetaAnswer answer) {
        if (!answer.status.is_ok()) return done(answer.status);
        answer.reply.change_page ? done(std::move(*answer.reply.change_page)) : done(Errc::io);
    });
}

}  // namespace

Result<Work> read_changes(
    const char* path, int flags, uint64_t* cursor, lumeofs_change* changes, size_t capacity) {
    LFS_ASSIGN(const std::string where, path_from(path));
    LFS_TRY(check_flags(flags, LUMEOFS_WAIT | LUMEOFS_FROM_NOW));
    LFS_TRY(check_given(cursor, "cursor"));
    wire::ReadChangesT op;
    op.from_end = (flags & LUMEOFS_FROM_NOW) != 0;
    if (!op.from_end) {
        LFS_TRY(check_given(changes, "changes"));
        if (capacity == 0) return Status(Errc::inval, "capacity is 0");
        op.generation = static_cast<uint32_t>(*cursor >> kCursorNumberBits);
        op.after = *cursor & ((uint64_t{1} << kCursorNumberBits) - 1);
        op.limit = static_cast<uint32_t>(std::min(capacity, kChangesPerCallMax));
    }
    op.wait_ms = (flags & LUMEOFS_WAIT) != 0 ? 1'000 : 0;
    op.wants_paths = true;
    return Work([=](const CallPtr& call) {
        find(call, where, Last::followed, [=](const client::Attr& found) {
            if (!S_ISDIR(found.mode)) return call->end(Errc::notdir);
            if (client::ViewNumbers::is_view(found.ino))
                return call->end(Status(Errc::inval, "snapshots and the trash have no change log"));
            wire::ReadChangesT first = op;
            first.below = found.ino.value;
            fetch_changes(call, first, cursor, std::span(changes, op.limit));
        });
    });
}

}  // namespace lumeofs::sdk::work
