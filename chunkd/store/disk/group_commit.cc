// SPDX-License-Identifier: Apache-2.0
#include "chunkd/store/disk/group_commit.h"

#include <algorithm>

#include "common/base/assert.h"
#include "common/base/planted_bug.h"

namespace lumeofs::store {
namespace {

constexpr uint64_t kBatchBytes = 8u << 20;
constexpr uint64_t kRecordBytes = 512;

void answer(const std::vector<Done>& waiting, const Status& status) {
    for (const auto& done : waiting) {
        if (done) done(status);
    }
}

}  // namespace

// All segments are made before the change is admitted: a disk that others fill is met before
// anything happened, and the log goes on in what it has, with one segment that is written and one
// that comes next [20].
Status GroupCommit::make_room(uint64_t bytes, bool may_use_reserve) {
    const uint64_t wanted = segments_wanted(bytes, may_use_reserve);
    if (wanted > wal_.free_segments()) return Status(Errc::busy, "the log is full");
    return health_.check(wal_.make_ready(wanted, may_use_reserve ? 0 : kReserve + 2));
}

uint64_t GroupCommit::segments_wanted(uint64_t bytes, bool may_use_reserve) const {
    std::vector<uint64_t> sizes;
    for (const Batch& batch : batches_) {
        sizes.push_back(Wal::batch_bytes(batch.records.size(), batch.refs.size()));
    }
    sizes.push_back(Wal::batch_bytes(noted_.size() * kRecordBytes, 0));
    sizes.push_back(Wal::batch_bytes(kRecordBytes + bytes / 256 * 2, bytes / kBlock + 1));
    return wal_.segments_needed(sizes) + (may_use_reserve ? 1 : kReserve);
}

uint64_t GroupCommit::gathered_bytes() const {
    uint64_t bytes = 0;
    for (const Batch& batch : batches_) bytes += batch.records.size() + batch.refs.size() * kBlock;
    return bytes;
}

uint64_t GroupCommit::durable_batch() {
    const bool is_idle = !queue_.is_writing();
    if (is_idle && health_.ok()) durable_ = wal_.last_synced();
    return durable_;
}

GroupCommit::Batch& GroupCommit::batch_for(uint64_t record_bytes, uint64_t images) {
    const uint64_t limit = std::min(kBatchBytes, wal_.segment_size());
    if (!batches_.empty()) {
        Batch& last = batches_.back();
        const uint64_t bytes =
            Wal::batch_bytes(last.records.size() + record_bytes, last.refs.size() + images);
        if (bytes <= limit) return last;
    }
    const uint64_t number = wal_.head().number + batches_.size();
    batches_.emplace_back().number = number;
    return batches_.back();
}

uint64_t GroupCommit::append(const LogRecord& record,
                             const std::vector<Buffer>& images,
                             Chunk* chunk) {
    ByteWriter encoded;
    encode_record(record, encoded);
    Batch& batch = batch_for(encoded.size(), record.images());
    batch.records.bytes(encoded.out());
    ++batch.record_count;
    if (record.change.kind != RecordKind::commit_point)
        unsynced_[record.change.chunk] = batch.number;
    batch.images.insert(batch.images.end(), images.begin(), images.end());
    for (const Run& run : record.runs) {
        if (!has_images(run.kind)) continue;
        for (uint32_t i = 0; i < run.count; ++i) batch.refs.push_back({chunk, run.first + i});
    }
    return batch.number;
}

void GroupCommit::wait(Done done) {
    waiting_.push_back(std::move(done));
    if (std::exchange(scheduled_, true)) return;
    loop_.at_end_of_batch([this] { end_of_batch(); });
}

void GroupCommit::end_of_batch() {
    scheduled_ = false;
    if (queued_.empty()) ignore(flush(), "the waiters are told");
}

Status GroupCommit::flush() {
    if (!health_.ok()) return health_.error();
    if (batches_.empty() && waiting_.empty()) return ok_status();
    if (!batches_.empty()) LFS_TRY(health_.require(write()));
    queued_.push_back(std::exchange(waiting_, {}));
    queue_.when_written([this, batch = wal_.head().number - 1, began = loop_.now()] {
        if (health_.ok()) synced(batch, began);
    });
    return ok_status();
}

void GroupCommit::synced(uint64_t batch, Nanos began) {
    const Nanos took = queue_.disk_time_since(began);
    health_.writes.times.add(took, loop_.now());
    durable_ = std::max(durable_, batch);
    std::erase_if(unsynced_, [batch](const auto& chunk) { return chunk.second <= batch; });
    const std::vector<Done> group = std::move(queued_.front());
    queued_.pop_front();
    written_();
    if (queued_.empty()) ignore(flush(), "the waiters are told");
    answer(group, ok_status());
}

void GroupCommit::stop(const Status& why) {
    queued_.push_back(std::exchange(waiting_, {}));
    for (std::vector<Done>& group : std::exchange(queued_, {}))
        loop_.post([group = std::move(group), why] { answer(group, why); });
    batches_.clear();
}

Status GroupCommit::write() {
    for (ChunkId id : std::exchange(noted_, {})) {
        const Chunk* chunk = chunks_.in_memory({0, id});
        if (!chunk) continue;
        LogRecord record;
        record.change.kind = RecordKind::commit_point;
        record.change.chunk = id;
        record.change.commit_point = chunk->meta.commit_point;
        append(record);
    }
    LFS_TRY(home_.sync_direct());  // [16]
    for (const Batch& batch : batches_) {
        LFS_ASSERT(batch.number == wal_.head().number);
        LFS_ASSIGN(WalPlace first_image,
                   wal_.append(batch.records.out(), batch.record_count, batch.images));
        note_places(batch, first_image);
        stats_.log_bytes += Wal::batch_bytes(batch.records.size(), batch.refs.size());
    }
    batches_.clear();
    chunks_.note_logged(wal_.head().number - 1);
    if (!planted_bug("store.ack_before_sync")) LFS_TRY(wal_.sync());
    ++stats_.log_syncs;
    return ok_status();
}

// The last image of a block counts.
void GroupCommit::note_places(const Batch& batch, WalPlace first_image) {
    for (size_t i = 0; i < batch.refs.size(); ++i) {
        auto& overlay = batch.refs[i].chunk->overlay;
        auto it = overlay.find(batch.refs[i].block);
        if (it == overlay.end() || it->second.batch != batch.number) continue;
        it->second.place = {first_image.slot,
                            first_image.offset + static_cast<uint32_t>(i) * kBlock};
    }
}

// A durable batch says that those before it were synced: replay will not look at the home blocks
// that they wrote directly, which a checkpoint may overwrite. (Without it: 1 a batch writes block 5
// straight home and, in a second record, an image of it; 2 the image is carried home; 3 power cut;
// 4 replay finds that the direct data does not match and takes an acknowledged batch for a torn
// one.)
Status GroupCommit::vouch_for_log() {
    // Checkpoints that find no space again and again must not use the log up.
    if (vouched_before_ == wal_.head().number) return ok_status();
    LFS_TRY(wal_.append({}, 0, {}));
    vouched_before_ = wal_.head().number;
    return wal_.sync();
}

}  // namespace lumeofs::store
