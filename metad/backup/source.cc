// SPDX-License-Identifier: Apache-2.0
#include "metad/backup/source.h"

#include "metad/namespace/sqlite/db.h"

namespace lumeofs::backup {

Position position_of(const metad::StateMachine& state) {
    const metad::Reign reign = state.reign();
    return {state.applied().value, reign.id, reign.last_command, state.last_now_ns()};
}

Source::Source(const Metad& metad, Kind kind, const Position& from, Pieces pieces)
    : pieces_(std::move(pieces)) {
    const metad::ClusterRow cluster = metad.state.cluster();
    head_ = {.kind = kind,
             .cluster_high = cluster.cluster_id_high,
             .cluster_low = cluster.cluster_id_low,
             .generation = cluster.generation,
             .database_revision = metad::Db::kRevision,
             .node = metad.self,
             .term = metad.raft.term(),
             .taken_at = metad.loop.wall_now(),
             .at = position_of(metad.state),
             .from = from,
             .inodes = metad.state.totals().inodes};
}

void Source::full(const Metad& metad, Made made) {
    if (!metad.raft.has_state() || !metad.state.is_bootstrapped())
        return made(Status(Errc::unavailable, "this metad has no metadata yet"));
    metad.state.checkpoint([metad, made](const Result<LogIndex>& copied) {
        if (!copied) return made(copied.status());
        auto pinned = metad.state.pin_snapshot();
        if (!pinned) return made(pinned.status());
        const std::shared_ptr<PinnedSnapshot> pin = std::move(*pinned);
        if (pin->applied() != metad.state.applied())
            return made(Status(Errc::busy, "another copy of the metadata is being read"));
        auto pieces = [pin, offset = uint64_t{0}]() mutable -> Result<Bytes> {
            const uint64_t length = std::min<uint64_t>(kPieceBytes, pin->size_bytes() - offset);
            if (length == 0) return Bytes();
            LFS_ASSIGN(Bytes bytes, pin->read(offset, length));
            if (bytes.size() != length) return Status(Errc::io, "the database is truncated");
            offset += length;
            return bytes;
        };
        made(std::shared_ptr<Source>(new Source(metad, Kind::full, {}, pieces)));
    });
}

std::shared_ptr<Source> Source::log(const Metad& metad, const Position& from) {
    auto pieces = [&raft = metad.raft,
                   done = from.index,
                   last = metad.state.applied()]() mutable -> Result<Bytes> {
        Bytes piece;
        if (done == last.value) return piece;
        LFS_ASSIGN(const auto entries, raft.load_entries(LogIndex{done + 1}, last, kPieceBytes));
        for (const raft::Entry& entry : entries) {
            ++done;
            LFS_ASSERT(entry.index.value == done);
            const bool is_command = entry.kind == raft::EntryKind::command && entry.payload;
            append_command(is_command ? View(*entry.payload) : View(), &piece);
            if (piece.size() >= kPieceBytes) break;
        }
        if (piece.empty()) return Status(Errc::io, "cannot read an entry from the log");
        return piece;
    };
    return std::shared_ptr<Source>(new Source(metad, Kind::log, from, pieces));
}

Result<Bytes> Source::next() {
    if (!std::exchange(begun_, true)) return encoder_.head(head_);
    if (!pieces_) return Bytes();
    LFS_ASSIGN(const Bytes piece, pieces_());
    if (!piece.empty()) return encoder_.piece(piece);
    pieces_ = nullptr;
    return encoder_.tail();
}

}  // namespace lumeofs::backup
