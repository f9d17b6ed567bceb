// SPDX-License-Identifier: Apache-2.0
#include "chunkd/store/moves/chunk_move.h"

#include <algorithm>

#include "chunkd/store/disk/sharing.h"

namespace lumeofs::store {
namespace {

constexpr uint32_t kMovePieceBlocks = 256;
constexpr uint32_t kFreePasses = 2;  // before changes are held back
constexpr Nanos kHoldTime = 500 * kMillisecond;
constexpr Nanos kReleaseTime = 50 * kMillisecond;
constexpr uint32_t kHoldsMax = 60;
constexpr Nanos kPausePerReadTime = 29;
constexpr Nanos kPiecePauseMax = 100 * kMillisecond;  // guarantees progress on a slow disk
constexpr ptrdiff_t kSharedPartsMax = 8;  // per piece: each waits for a turn on the target

Result<Chunk*> with_tables(Disk& disk, ChunkId id) {
    LFS_ASSIGN(Chunk* const chunk, disk.chunks().load({0, id}));
    LFS_TRY(disk.chunks().load_pages(*chunk, 0, kChunkBlocks));
    return chunk;
}

BlockData unreadable_blocks(const Chunk& chunk, uint32_t first, uint32_t count) {
    BlockData blocks;
    blocks.first_block = first;
    blocks.data = Buffer::copy_of(Bytes(size_t{count} * kBlock));
    blocks.plain = chunk.newest_sums(first, count);
    blocks.hole.resize(count);
    blocks.lost = true;
    return blocks;
}

}  // namespace

void MovedUnits::note(Disk& source, const ChunkKey& key) {
    const Chunk* chunk = source.chunks().in_memory(key);
    if (chunk == nullptr || !source.home().any_shared()) return;
    if (!is_hint) applied[key.id] = chunk->meta.applied;
    for (const uint32_t unit : Sharing::units(source, key)) {
        if (source.home().is_shared(unit)) owners[unit] = key.id;
    }
}

ChunkId MovedUnits::owner(uint32_t unit) const {
    const auto found = owners.find(unit);
    return found == owners.end() ? ChunkId{} : found->second;
}

ChunkMove::ChunkMove(Parts parts, ChunkId chunk, bool accepts_damage, Done done)
    : parts_(std::move(parts)),
      id_(chunk),
      accepts_damage_(accepts_damage),
      done_(std::move(done)),
      hold_timer_(parts_.loop) {
    parts_.loop.post(retry());
}

// A disk that is 80% full needs the space more than its users need the time.
bool ChunkMove::can_wait_for_users(Disk& source) {
    if (!source.queue().has_users()) return false;
    const DiskSpaceInfo space = source.space().info();
    return space.free_bytes > space.used_bytes / 4;
}

Task ChunkMove::retry() {
    return running_.guard([this] { step(); });
}

IoPriority ChunkMove::priority() const {
    return pass_ < kFreePasses && !is_urgent_ ? IoPriority::background : IoPriority::user;
}

void ChunkMove::step() {
    if (!owns_chunk_) return finish(Status(Errc::busy, "it is already moving"));
    if (const Status status = advance(); !status.is_ok()) abort(status);
}

Status ChunkMove::check_disks() const {
    for (const auto& disk : {parts_.from, parts_.to}) {
        if (!disk->health().ok()) return disk->health().error();
    }
    if (!parts_.from->chunks().shows({0, id_})) return Status(Errc::not_found, "it was deleted");
    if (parts_.to->draining) return Status(Errc::busy, "its target is being drained");
    // Doubt is relative to the losses of one disk, so a move would forget it.
    if (parts_.from->chunks().doubt(id_) != Doubt::none ||
        parts_.to->chunks().doubt(id_) != Doubt::none)
        return Status(Errc::again, "it must first be compared with its other replicas");
    return ok_status();
}

// Ok: step() will be called again, or the handover has begun.
Status ChunkMove::advance() {
    LFS_TRY(check_disks());
    if (piece_) return write_piece();
    const Access tables{id_, 0, kChunkSize, Access::Use::tables, priority()};
    if (!parts_.from->prepare(tables, retry())) return ok_status();
    LFS_ASSIGN(Chunk* const source, with_tables(*parts_.from, id_));
    if (!created_) return create(*source);
    if (!parts_.to->prepare(tables, retry())) return ok_status();
    LFS_ASSIGN(const Chunk* const copy, with_tables(*parts_.to, id_));
    if (copy->meta.lineage != source->meta.lineage) return Status(Errc::busy, "it was replaced");
    std::optional<Span> span = next_difference(*source, *copy);
    if (!span && std::exchange(cursor_, 0) != 0) {
        span = next_difference(*source, *copy);
        if (span) begin_pass();
    }
    return span ? read_piece(*source, *span) : hand_over(*source);
}

Status ChunkMove::create(const Chunk& source) {
    Disk& to = *parts_.to;
    if (!to.prepare({id_, 0, 0, Access::Use::write, priority()}, retry())) return ok_status();
    if (to.chunks().has({0, id_})) return Status(Errc::busy, "an earlier copy is being discarded");
    WriteRecord record;
    record.chunk = id_;
    record.kind = RecordKind::create;
    record.lineage = source.meta.lineage;
    Status status = to.write(std::move(record), {}, {}, nullptr);
    to.chunks().set_hidden(id_, true);
    created_ = true;
    if (status.is_ok()) parts_.loop.post(retry());
    return status;
}

// Whole units within one piece. The first pass includes gaps, because each span costs a turn.
std::optional<ChunkMove::Span> ChunkMove::next_difference(const Chunk& source,
                                                          const Chunk& copy) const {
    const uint32_t last = std::max(source.end_block(), copy.end_block());
    for (uint32_t first = cursor_, end = 0; first < last; first = end) {
        end = (first / kMovePieceBlocks + 1) * kMovePieceBlocks;
        const std::vector<uint64_t> wanted = source.newest_sums(first, end - first);
        const std::vector<uint64_t> present = copy.newest_sums(first, end - first);
        if (wanted == present) continue;
        std::optional<Span> span;
        for (uint32_t block = first; block < end; ++block) {
            if (wanted[block - first] == present[block - first]) continue;
            const uint32_t unit_start = block - block % kUnitBlocks;
            if (!span) span = Span{std::max(unit_start, first), unit_start};
            if (pass_ >= kFreePasses && unit_start > span->end) break;
            span->end = unit_start + kUnitBlocks;
        }
        return span;
    }
    return std::nullopt;
}

void ChunkMove::begin_pass() {
    unshared_until_ = 0;
    if (++pass_ == kFreePasses) hold_timer_.start(0, [this] { hold_changes(); });
}

void ChunkMove::hold_changes() {
    if (parts_.to->load().stalled || parts_.from->load().stalled)
        return abort(Status(Errc::busy, "a disk does not respond"));
    if (++holds_ > kHoldsMax) return abort(Status(Errc::busy, "it changes faster than it moves"));
    parts_.gate.hold_changes(id_);
    hold_timer_.start(kHoldTime, [this] {
        parts_.gate.release_changes(id_);
        hold_timer_.start(kReleaseTime, [this] { hold_changes(); });
    });
}

// Units need no reading if their owner on the target is unchanged. Equal checksums alone would
// prove nothing between users. True: piece_ is set. Otherwise the target compares the bytes.
bool ChunkMove::plan_sharing(const Chunk& source, const Span& span) {
    std::vector<ChunkId> owners;
    for (uint32_t unit = span.first / kUnitBlocks; unit < span.end / kUnitBlocks; ++unit)
        owners.push_back(parts_.moved.owner(source.unit_of(unit)));
    if (owners.empty()) return false;
    const ChunkId head = owners.front();
    const auto units =
        std::ranges::find_if(owners, [head](ChunkId one) { return one != head; }) - owners.begin();
    const auto parts = std::unique(owners.begin(), owners.end()) - owners.begin();
    const std::set<ChunkId> distinct(owners.begin(), owners.begin() + parts);
    ChunkTable& target = parts_.to->chunks();
    target.suggest_relatives(id_, {distinct.begin(), distinct.end()});
    if (!head || parts_.moved.is_hint || parts > kSharedPartsMax || span.first % kUnitBlocks != 0 ||
        span.first < unshared_until_)
        return false;
    const Chunk* owner = target.shows({0, head}) ? target.in_memory({0, head}) : nullptr;
    if (owner == nullptr || owner->salt() != source.salt() ||
        owner->meta.applied != parts_.moved.applied.at(head))
        return false;
    piece_ = BlockData();
    piece_->first_block = span.first;
    piece_->plain = source.newest_sums(span.first, static_cast<uint32_t>(units) * kUnitBlocks);
    piece_->hole.resize(piece_->plain.size());
    piece_->relative = head;
    return true;
}

Status ChunkMove::read_piece(const Chunk& source, Span span) {
    length_ = source.meta.length;
    if (plan_sharing(source, span)) return write_piece();
    Disk& from = *parts_.from;
    const uint64_t offset = uint64_t{span.first} * kBlock;
    const uint64_t length = uint64_t{span.end - span.first} * kBlock;
    if (read_began_ == 0) read_began_ = parts_.loop.now();
    if (!from.prepare({id_, offset, length, Access::Use::read, priority()}, retry()))
        return ok_status();
    std::vector<uint32_t> bad;
    Result<BlockData> blocks = from.read(id_, offset, length, ReadView::newest, &bad);
    if (!bad.empty() && accepts_damage_ && bad.front() > span.first) {
        const uint64_t good = uint64_t{bad.front() - span.first} * kBlock;
        blocks = from.read(id_, offset, good, ReadView::newest, nullptr);
    } else if (!bad.empty() && accepts_damage_) {
        uint32_t count = 0;
        while (count < bad.size() && bad[count] == span.first + count) bad_.push_back(bad[count++]);
        blocks = unreadable_blocks(source, span.first, count);
    }
    LFS_ASSIGN(piece_, std::move(blocks));
    piece_->deduplicate = !piece_->lost;
    read_time_ = parts_.loop.now() - std::exchange(read_began_, 0);
    // In a task of its own, which does not keep the turn of the source.
    parts_.loop.post(retry());
    return ok_status();
}

Status ChunkMove::write_piece() {
    Disk& to = *parts_.to;
    const auto first = static_cast<uint32_t>(piece_->first_block);
    const auto end = first + static_cast<uint32_t>(piece_->plain.size());
    Access access{
        id_, uint64_t{first} * kBlock, uint64_t{end - first} * kBlock, Access::Use::write};
    access.priority = priority();
    access.origin = piece_->relative;
    if (piece_->deduplicate) access.plain = piece_->plain;
    if (!to.prepare(access, retry())) return ok_status();
    // Units of an earlier pass may be shared, and overwriting them would read them first.
    const uint32_t first_unit = (first + kUnitBlocks - 1) / kUnitBlocks;
    if (pass_ > 0 && first_unit < end / kUnitBlocks) {
        WriteRecord hole;
        hole.chunk = id_;
        hole.kind = RecordKind::zero;
        hole.offset = uint64_t{first_unit} * kUnitBytes;
        hole.length = uint64_t{end / kUnitBlocks - first_unit} * kUnitBytes;
        LFS_TRY(to.write(std::move(hole), {}, {}, nullptr));
    }
    const Status status = to.rewrite(id_, *piece_, {}, length_, {});
    if (status.code() == Errc::nodata && piece_->relative) {
        unshared_until_ = end;
    } else {
        LFS_TRY(status);
        parts_.rate.add(piece_->data.size(), parts_.loop.now());
        cursor_ = end;
    }
    piece_.reset();
    schedule_next_piece();
    return ok_status();
}

void ChunkMove::schedule_next_piece() {
    const Nanos pause = std::min(kPausePerReadTime * std::exchange(read_time_, 0), kPiecePauseMax);
    if (!yields_ || is_urgent_ || pass_ > 0 || !can_wait_for_users(*parts_.from))
        return parts_.loop.post(retry());
    parts_.loop.after(pause, retry());
}

// The committed states of undecided blocks go along in memory, as they do past a checkpoint.
bool ChunkMove::load_undo(Chunk& source) {
    Disk& from = *parts_.from;
    std::vector<FileRange> ranges;
    for (const auto& [block, states] : source.undo) {
        for (const Undo& state : states) from.blocks().add_range(state.before, ranges);
    }
    if (!from.files().fetch(ranges, IoPriority::user, retry())) return false;
    for (auto& [block, states] : source.undo) {
        for (Undo& state : states) {
            Version& before = state.before;
            const bool is_logged = before.kind == Version::Kind::image && before.image.empty();
            if (before.kind != Version::Kind::home && !is_logged) continue;
            Buffer image = Buffer::allocate(kBlock);
            const Result<bool> good =
                from.blocks().read_one(source, block, before, image.mutable_view());
            before.kind = good && *good ? Version::Kind::image : Version::Kind::lost;
            before.image = image;
            before.batch = 0;
        }
    }
    return true;
}

Status ChunkMove::hand_over(Chunk& source) {
    Disk& to = *parts_.to;
    // The next difference counts as a new pass, so that a busy chunk is held back in the end.
    cursor_ = kChunkBlocks;
    if (!load_undo(source)) return ok_status();
    if (!to.prepare({id_, 0, 0, Access::Use::write, priority()}, retry())) return ok_status();
    LFS_TRY(check_disks());
    LFS_TRY(to.take_over(
        source, bad_, running_.guard([this](const Status& status) { handed_over(status); })));
    parts_.moved.note(*parts_.from, {0, id_});
    parts_.from->chunks().set_hidden(id_, true);
    parts_.gate.defer_acknowledgements(id_);
    parts_.gate.release_changes(id_);
    hold_timer_.stop();
    return ok_status();
}

void ChunkMove::handed_over(const Status& status) {
    const auto release = [this](const Status& result) {
        parts_.gate.release_acknowledgements(id_);
        finish(result);
    };
    if (!status.is_ok()) return release(Status(Errc::nodata, status.text()));
    parts_.from->discard(id_, running_.guard([release] { release(ok_status()); }));
}

void ChunkMove::abort(const Status& why) {
    running_.restart();
    hold_timer_.stop();
    parts_.gate.release_changes(id_);
    const Status reason = why.code() == Errc::nodata ? Status(Errc::io, why.text()) : why;
    const Task end = running_.guard([this, reason] { finish(reason); });
    created_ ? parts_.to->discard(id_, end) : parts_.loop.post(end);
}

void ChunkMove::finish(const Status& status) {
    if (owns_chunk_) parts_.to->chunks().suggest_relatives(id_, {});
    const Done done = done_;
    done(status);
}

}  // namespace lumeofs::store
