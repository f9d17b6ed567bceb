// SPDX-License-Identifier: Apache-2.0
// The part of Disk that receives a chunk from another disk, and lets go of one (chunk_move.h).
#include "chunkd/store/disk/disk.h"

namespace lumeofs::store {
namespace {

constexpr uint64_t kBareRecordBytes = 160;

// Ordinary records without blocks, which give an empty history the facts of `source`.
std::vector<LogRecord> records_of_facts(const Chunk& source) {
    const ChunkMeta& meta = source.meta;
    std::vector<LogRecord> records;
    const auto add = [&](RecordKind kind, const WriteName& name = {}) -> WriteRecord& {
        WriteRecord& change = records.emplace_back().change;
        change.chunk = meta.chunk;
        change.kind = kind;
        change.name = name;
        change.commit_point = meta.commit_point;
        return change;
    };
    const auto add_write = [&](const InDoubt& write) {
        WriteRecord& change = add(write.kind, write.name);
        change.session = write.session;
        change.write_no = write.write_no;
        change.lowest_outstanding = write.lowest_outstanding;
        change.offset = write.offset;
        change.length = write.length;
    };
    add(RecordKind::commit_point);
    for (const InDoubt& write : source.in_doubt) add_write(write);
    add(RecordKind::zero, meta.applied);
    for (const auto& [session, lowest, done] : source.sessions) {
        if (done.empty() && lowest > 0)
            add_write({meta.applied, RecordKind::zero, session, lowest - 1, lowest});
        for (const uint64_t number : done)
            add_write({meta.applied, RecordKind::zero, session, number, lowest});
    }
    add(RecordKind::truncate).length = meta.length;
    add(RecordKind::rewrite).length = meta.length;
    WriteRecord& last = add(RecordKind::set_epoch);
    last.name.epoch = meta.epoch;
    last.shrink_epoch = meta.shrink_epoch;
    last.version_vector = meta.version_vector;
    last.blob = meta.blob;
    return records;
}

}  // namespace

Status Disk::take_over(const Chunk& source, const std::vector<uint32_t>& bad, Done done) {
    const ChunkId id = source.meta.chunk;
    const std::vector<LogRecord> records = records_of_facts(source);
    // The bounds of types.h keep these records within one batch, if they have it to themselves.
    LFS_TRY(log_.flush());
    LFS_TRY(make_log_room(records.size() * kBareRecordBytes + kBlock, false));
    LFS_ASSIGN(Chunk* const chunk, chunks_.load({0, id}));
    for (const LogRecord& record : records) {
        log_.append(record);
        chunk->apply(record, {}, false);
    }
    chunk->sessions = source.sessions;
    chunk->tracking = source.tracking;
    chunk->touched = source.touched;
    chunk->undo_log = source.undo_log;
    chunk->undo = source.undo;
    chunk->fresh = source.fresh;
    for (auto& [block, states] : chunk->undo) {
        for (Undo& state : states) state.before.batch = 0;
    }
    chunks_.mark_dirty(*chunk);
    chunks_.set_hidden(id, false);
    for (const uint32_t block : bad) bad_blocks_.note(id, block);
    log_.wait(std::move(done));
    return ok_status();
}

void Disk::discard(ChunkId chunk, const Task& done) {
    const Task retry = [this, chunk, done] { discard(chunk, done); };
    if (!health_.ok() || !chunks_.hidden().contains(chunk)) return loop_.post(done);
    if (!prefetch_.prepare({chunk, 0, 0, Access::Use::tables, IoPriority::user}, retry)) return;
    const Status status = remove(chunk, [done](const Status&) { done(); });
    if (status.is_ok()) return;
    loop_.after(status.code() == Errc::nospc || status.code() == Errc::busy ? kSecond : 0, retry);
}

void Disk::discard_all(std::set<ChunkId> chunks) {
    if (chunks.empty() || !health_.ok()) return;
    const ChunkId first = chunks.extract(chunks.begin()).value();
    discard(first, [this, rest = std::make_shared<std::set<ChunkId>>(std::move(chunks))] {
        discard_all(std::move(*rest));
    });
}

}  // namespace lumeofs::store
