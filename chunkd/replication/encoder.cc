// SPDX-License-Identifier: Apache-2.0
#include "chunkd/replication/encoder.h"

#include <algorithm>
#include <numeric>

#include "chunkd/replication/driver.h"
#include "chunkd/store/disk/sharing.h"
#include "common/base/planted_bug.h"
#include "common/coding/code.h"
#include "common/wire/codec.h"

namespace lumeofs::replication {

namespace {

constexpr uint32_t kCellBlocks = 128;
constexpr Nanos kShardPatience = 10 * kSecond;
constexpr Nanos kSettleAgain = 50 * kMillisecond;
constexpr int kSettleTries = 40;

class Encoder : public std::enable_shared_from_this<Encoder> {
public:
    Encoder(Driver& driver, const wire::OrderT& order, Stripe stripe, CountDone done)
        : driver_(driver),
          chunk_(order.grant->chunk),
          epoch_(order.grant->epoch),
          lineage_(shard_lineage(order)),
          storage_class_(order.grant->storage_class),
          replicas_(order.grant->members.size()),
          known_owners_(order.known_owners),
          stripe_(std::move(stripe)),
          done_(std::move(done)) {}

    void begin(int tries = 0);
    void end(const Result<uint32_t>& outcome) {
        if (done_) std::exchange(done_, nullptr)(outcome);
    }

private:
    using Row = std::vector<store::BlockData>;

    bool is_settled();
    Status measure();
    bool has_data(uint32_t first, uint32_t count) const;
    Result<bool> read_cells(uint32_t first, uint32_t count);
    Result<Row> make_row(uint32_t first, uint32_t count);
    void next_row();
    void send(const Row& row);
    void sent(const Status& status);

    Driver& driver_;
    const ChunkId chunk_;
    const Epoch epoch_;
    const store::Lineage lineage_;
    const uint64_t storage_class_;
    const size_t replicas_;
    const uint32_t known_owners_;
    Stripe stripe_;
    CountDone done_;
    std::vector<store::Extent> extents_;
    ShardSums table_;
    Row cells_;                        // of the next row, as far as they are read
    uint32_t next_ = 0, sent_to_ = 0;  // blocks of a shard
    size_t unanswered_ = 0;
};

bool Encoder::is_settled() {
    if (planted_bug("chunkd.encodes_unsealed")) return true;
    ChunkReplica* replica = driver_.find(chunk_);
    const auto doubts = driver_.store().in_doubt(chunk_);
    return replica != nullptr && replica->role() == Role::serving &&
           replica->config().epoch == epoch_ && replica->copy().whole() && doubts &&
           doubts->empty();
}

void Encoder::begin(int tries) {
    if (!is_settled() && tries < kSettleTries) {
        driver_.loop().after(kSettleAgain,
                             driver_.shards().lifetime().guard(
                                 [self = shared_from_this(), tries] { self->begin(tries + 1); }));
        return;
    }
    const auto retry = [self = shared_from_this(), tries] { self->begin(tries); };
    if (!driver_.prepare(in_background(chunk_, 0, kBlocksPerChunk, Use::tables), retry)) return;
    if (const Status status = measure(); !status.is_ok()) return end(status);
    next_row();
}

Status Encoder::measure() {
    LFS_ASSIGN(extents_, driver_.store().extents(chunk_, 0, kChunkSize));
    LFS_ASSIGN(const auto taken, driver_.store().extents(chunk_, 0, kChunkSize, true));
    if (taken != extents_) return Status(Errc::opnotsupp, "shards cannot keep a reservation");
    if (extents_.empty()) return Status(Errc::opnotsupp, "the chunk holds no data");
    // Metad does not know the clones of cluster format 1, so each would get shards of its own.
    const double share =
        known_owners_ == 0 ? 1 : store::Sharing::share(driver_.store(), chunk_, known_owners_);
    if (share < 1 && share * double(replicas_ * stripe_.k) < stripe_.width())
        return Status(Errc::mlink, "shards would take more space than the shared replicas");
    const store::Extent& last = extents_.back();
    // Metad may ask for more blocks, so that the shards line up with those of related chunks.
    stripe_.blocks = std::max(
        stripe_.blocks, static_cast<uint32_t>((last.offset + last.length - 1) / kBlockSize + 1));
    table_.assign(size_t{table_of(stripe_, 0).count} * kSumsPerBlock, kHoleSum);
    return Status();
}

bool Encoder::has_data(uint32_t first, uint32_t count) const {
    for (uint32_t shard = 0; shard < stripe_.k; ++shard) {
        const uint64_t from = (shard * stripe_.part() + first) * kBlockSize;
        const auto next = std::ranges::partition_point(
            extents_, [from](const auto& one) { return one.offset + one.length <= from; });
        if (next != extents_.end() && next->offset < from + count * kBlockSize) return true;
    }
    return false;
}

// False: next_row() runs again when the disk has answered.
Result<bool> Encoder::read_cells(uint32_t first, uint32_t count) {
    while (cells_.size() < stripe_.k) {
        // K parts may be a few blocks more than a chunk can have.
        const uint64_t from =
            std::min((cells_.size() * stripe_.part() + first) * kBlockSize, kChunkSize);
        const uint64_t length = std::min(count * kBlockSize, kChunkSize - from);
        const auto retry = [self = shared_from_this()] { self->next_row(); };
        if (!driver_.prepare({chunk_, from, length, Use::read, IoPriority::background}, retry))
            return false;
        store::BlockData cell;
        if (length > 0) {
            LFS_ASSIGN(cell, driver_.store().read(chunk_, from, length));
        }
        cells_.push_back(filled_up(std::move(cell), count));
        cells_.back().first_block = first;
    }
    return true;
}

Result<Encoder::Row> Encoder::make_row(uint32_t first, uint32_t count) {
    Row row = std::exchange(cells_, {});
    std::map<uint32_t, Buffer> cells;
    std::vector<bool> all_holes(count, true);
    for (uint32_t shard = 0; shard < stripe_.k; ++shard) {
        cells[shard] = row[shard].data;
        for (uint32_t i = 0; i < count; ++i) all_holes[i] = all_holes[i] && row[shard].hole[i];
    }
    std::vector<uint32_t> parities(stripe_.m());
    std::iota(parities.begin(), parities.end(), stripe_.k);
    for (Buffer& parity : coding::derive(cells, parities)) {
        row.push_back(blocks_of(std::move(parity), first));
        row.back().hole = all_holes;
    }
    // The copies are about to go, and a fault of memory would show only after a loss.
    const uint32_t turn = first / kCellBlocks;
    const uint32_t left_out = turn % stripe_.k, parity = parities[turn % parities.size()];
    cells.erase(left_out);
    cells[parity] = row[parity].data;
    const Buffer again = coding::derive(cells, {left_out})[0];
    if (std::memcmp(again.data(), row[left_out].data.data(), again.size()) != 0) {
        return Status(Errc::corrupt, "a parity does not give the data back");
    }
    return row;
}

void Encoder::next_row() {
    if (!is_settled()) return end(Status(Errc::conflict, "the chunk is not at rest"));
    const uint32_t part = stripe_.part();
    if (sent_to_ > part) return end(stripe_.blocks);
    while (next_ < part) {
        const uint32_t first = next_, count = std::min(kCellBlocks, part - first);
        const Result<bool> is_read = has_data(first, count) ? read_cells(first, count) : true;
        if (!is_read.is_ok()) return end(is_read.status());
        if (!*is_read) return;
        next_ += count;
        if (cells_.empty()) continue;
        const Result<Row> row = make_row(first, count);
        if (!row) return end(row.status());
        for (size_t shard = 0; shard < row->size(); ++shard) {
            std::ranges::copy(sums_of((*row)[shard]), &table_[shard * part + first]);
        }
        return send(*row);
    }
    Buffer bytes = Buffer::allocate(table_.size() * sizeof(uint64_t));
    std::memcpy(bytes.mutable_data(), table_.data(), bytes.size());
    send(Row(stripe_.width(), blocks_of(std::move(bytes), part)));
}

void Encoder::send(const Row& row) {
    const auto first = static_cast<uint32_t>(row[0].first_block);
    const auto count = static_cast<uint32_t>(row[0].plain.size());
    const uint32_t previous = std::exchange(sent_to_, first + count);
    const auto answered = driver_.shards().lifetime().guard(
        [self = shared_from_this()](const Status& status) { self->sent(status); });
    unanswered_ = row.size();
    for (uint32_t shard = 0; shard < row.size(); ++shard) {
        wire::ShardBlocksT message = shard_message(stripe_, {shard, first, count});
        message.checksums = row[shard].plain;
        message.holes = row[shard].hole;
        message.previous = previous;
        message.family = lineage_.family.value;
        message.branch = lineage_.branch;
        message.storage_class = storage_class_;
        if (stripe_.nodes[shard] == driver_.self()) {
            driver_.shards().put(message, row[shard].data, answered);
            continue;
        }
        driver_.outside().call_node(stripe_.nodes[shard],
                                    Method::put_shard,
                                    wire::encode<wire::ShardBlocks>(message),
                                    row[shard].data,
                                    kShardPatience,
                                    [answered](const RpcReply& reply) { answered(reply.status); });
    }
}

void Encoder::sent(const Status& status) {
    if (!status.is_ok()) return end(status);
    if (--unanswered_ == 0) next_row();
}

}  // namespace

void encode_chunk(Driver& driver, const wire::OrderT& order, Stripe stripe, CountDone done) {
    const wire::ChunkGrantT& sealed = *order.grant;
    if (sealed.state != wire::ChunkState::sealed) return done(Status(Errc::inval));
    const auto job = std::make_shared<Encoder>(driver, order, std::move(stripe), std::move(done));
    if (planted_bug("chunkd.encodes_unsealed")) return job->begin();
    driver.check_copies(sealed, driver.shards().lifetime().guard([job](const Status& status) {
        if (!status.is_ok()) return job->end(status);
        job->begin();
    }));
}

}  // namespace lumeofs::replication
