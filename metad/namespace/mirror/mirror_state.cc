// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/mirror/mirror_state.h"

#include "common/wire/codec.h"
#include "metad/namespace/files/file_data.h"
#include "metad/namespace/reads/state_reads.h"

namespace lumeofs::metad {
namespace {

constexpr NodeId kStateRow{1};

std::optional<DirectiveRow> find_directive(Tables& t, wire::DirectiveKind kind, NodeId node) {
    for (DirectiveRow& row : t.directives.of_kind(kind)) {
        if (row.node == node) return std::move(row);
    }
    return std::nullopt;
}

template <typename Message>
auto stored_message(Tables& t, const Bytes& bytes) {
    auto message = wire::decode<Message>(bytes);
    if (!message) t.complain("a row of the mirror does not decode");
    return message ? std::move(*message) : typename Message::NativeTableType();
}

}  // namespace

wire::MirrorStateT load_mirror(Tables& t) {
    const auto row = find_directive(t, wire::DirectiveKind::mirror, kStateRow);
    if (!row) return {};
    return stored_message<wire::MirrorState>(t, Bytes(row->word.begin(), row->word.end()));
}

void save_mirror(Tables& t, const wire::MirrorStateT& mirror) {
    const auto kind = wire::DirectiveKind::mirror;
    if (const auto old = find_directive(t, kind, kStateRow))
        t.directives.remove(kind, kStateRow, old->word);
    const Bytes word = wire::encode<wire::MirrorState>(mirror);
    t.directives.save({kind, kStateRow, std::string(as_text(word)), 0, 0, mirror.stage});
    const bool applies = mirror.pass != wire::MirrorPass::none;
    if (applies == t.directives.has(kind, {})) return;
    applies ? t.directives.save({kind}) : t.directives.remove(kind, {});
    t.state.nodes_version = t.state.applied;
}

Nanos write_fence_since(Tables& t) {
    return find_directive(t, wire::DirectiveKind::write_fence, {}).value_or(DirectiveRow()).since;
}

bool is_mirror_cut(Tables& t, uint64_t snapshot) {
    const wire::MirrorStateT mirror = load_mirror(t);
    return snapshot == mirror.common.snapshot() || snapshot == mirror.pending.snapshot();
}

wire::MirrorPageT load_page(Tables& t, const wire::MirrorStateT& mirror, uint32_t page) {
    const std::optional<Bytes> bytes = t.xattrs.load(InodeId{mirror.stage}, page_name(page));
    return bytes ? stored_message<wire::MirrorPage>(t, *bytes) : wire::MirrorPageT();
}

wire::MirrorStateT MirrorReads::mirror() {
    wire::MirrorStateT mirror = load_mirror(tables());
    mirror.lane = std::max(mirror.lane, tables().state.inode_counter >> kLaneShift);
    return mirror;
}

std::optional<wire::MirrorPieceT> MirrorReads::piece_with(ChunkId chunk) {
    const std::optional<ChunkRow> row = tables().chunks.load(chunk);
    const auto file = row ? tables().inodes.load(row->owner) : std::nullopt;
    const auto map = file && file->nlink > 0 ? live_map(tables(), *file, row->index) : std::nullopt;
    if (!map || map->chunk != chunk) return std::nullopt;
    wire::MirrorPieceT piece;
    piece.ino = file->ino.value;
    piece.index = map->index;
    piece.length = std::min(map->valid_to, bytes_below(file->size, map->index));
    return piece.length > 0 ? std::optional(piece) : std::nullopt;
}

wire::MirrorPageT MirrorReads::staged_page(uint32_t page) {
    return load_page(tables(), load_mirror(tables()), page);
}

}  // namespace lumeofs::metad
