// SPDX-License-Identifier: Apache-2.0
// A store on a SimDisk and a loop that is turned by hand, with short names for what tests do.
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "chunkd/store/chunk_store.h"
#include "common/base/checksum.h"
#include "common/base/log.h"
#include "common/base/prng.h"
#include "tests/support/world/sim_disk.h"
#include "tests/unit/fake_loop.h"

namespace lumeofs::store {

inline constexpr ChunkId kA{1}, kB{2};
inline constexpr uint64_t kEnd = 400'000;  // what tests look at of a chunk of 64 MiB

// For tests whose faults fill the log.
struct Quiet {
    Quiet() {
        set_log_hook([](LogLevel, std::string_view) {});
    }
    ~Quiet() { set_log_hook({}); }
};

inline Bytes pattern(size_t size, uint64_t seed) {
    Prng random(seed);
    Bytes bytes(size);
    for (size_t i = 0; i < size; i += 8) {
        const uint64_t word = random.next();
        std::memcpy(bytes.data() + i, &word, std::min<size_t>(8, size - i));
    }
    return bytes;
}

// Whole blocks, as a shard or a joining replica receives them.
inline BlockData copied_blocks(uint64_t offset, View bytes) {
    BlockData blocks;
    blocks.first_block = offset / kBlockSize;
    blocks.data = Buffer::copy_of(bytes);
    for (size_t at = 0; at < bytes.size(); at += kBlockSize)
        blocks.plain.push_back(checksum(bytes.subspan(at, kBlockSize)));
    blocks.hole.resize(blocks.plain.size());
    blocks.deduplicate = true;
    return blocks;
}

inline StoreOptions small_options() {
    StoreOptions options;
    options.dirs = {"/disk"};
    options.cluster_id_high = 1;
    options.cluster_id_low = 2;
    options.node = NodeId{3};
    options.seed = 7;
    options.wal_segment_size = uint64_t{5} << 20;
    options.wal_max_size = uint64_t{40} << 20;
    options.reserve_min_bytes = 1 << 20;
    options.home_file_size = uint64_t{16} << 20;
    options.home_step = uint64_t{2} << 20;
    options.fill_ahead = 0;
    options.checkpoint_age = 0;
    options.read_cache_bytes = 0;  // so that what is on the disk is what is tested
    return options;
}

inline StoreOptions two_disks() {
    StoreOptions options = small_options();
    options.dirs = {"/one", "/two"};
    return options;
}

struct StoreFixture {
    explicit StoreFixture(StoreOptions opts = small_options()) : options(std::move(opts)) {}

    Status open() {
        store.reset();
        loop.drop_all();
        auto opened = ChunkStore::open(disk, loop, options);
        if (!opened.is_ok()) return opened.status();
        store = std::move(opened).value();
        return ok_status();
    }
    // As kill -9: what was written stays, what was not answered may be gone.
    Status reopen() {
        store.reset();
        loop.drop_all();
        disk.kill_process();
        return open();
    }
    Status power_cycle(uint64_t seed) {
        store.reset();
        loop.drop_all();
        disk.power_cut(seed);
        disk.power_on();
        return open();
    }
    WriteRecord named(ChunkId chunk, RecordKind kind) {
        WriteRecord record;
        record.chunk = chunk;
        record.kind = kind;
        record.name = {epoch, Incarnation{1}, ++sequence};
        return record;
    }
    Status submit(WriteRecord record,
                  View bytes,
                  Status* answer = nullptr,
                  std::vector<uint32_t>* bad = nullptr) {
        Payload payload;
        payload.data = Buffer::copy_of(bytes);
        return store->write(
            std::move(record),
            std::move(payload),
            [answer](const Status& status) {
                if (answer) *answer = status;
            },
            bad);
    }
    // Submits, runs the loop, returns the answer.
    Status apply(WriteRecord record, View bytes = {}, std::vector<uint32_t>* bad = nullptr) {
        Status answer(Errc::unavailable);
        const ChunkId chunk = record.chunk;
        LFS_TRY(submit(std::move(record), bytes, &answer, bad));
        loop.run_ready();
        while (answer.code() == Errc::unavailable && store->load(chunk).full) loop.run_for(kSecond);
        return answer;
    }
    Status create(ChunkId chunk) {
        WriteRecord record = named(chunk, RecordKind::create);
        return apply(record);
    }
    Status put(ChunkId chunk, uint64_t offset, View bytes) {
        WriteRecord record = named(chunk, RecordKind::data);
        record.offset = offset;
        record.length = bytes.size();
        return apply(record, bytes);
    }
    Status zero(ChunkId chunk, uint64_t offset, uint64_t length) {
        WriteRecord record = named(chunk, RecordKind::zero);
        record.offset = offset;
        record.length = length;
        return apply(record);
    }
    Status truncate(ChunkId chunk, uint64_t length) {
        WriteRecord record = named(chunk, RecordKind::truncate);
        record.length = length;
        return apply(record);
    }
    Result<Bytes> get(ChunkId chunk,
                      uint64_t offset,
                      uint64_t length,
                      ReadView view = ReadView::newest) {
        Bytes out;
        while (length > 0) {
            const uint64_t step = std::min<uint64_t>(length, kMaxIoBytes);
            LFS_ASSIGN(BlockData data, store->read(chunk, offset, step, view));
            const uint64_t skip = offset - data.first_block * kBlockSize;
            const View part = data.data.view().subspan(skip, step);
            out.insert(out.end(), part.begin(), part.end());
            for (size_t i = 0; i < data.plain.size(); ++i) {
                if (checksum(data.data.view().subspan(i * kBlockSize, kBlockSize)) !=
                    data.plain[i]) {
                    return Status(Errc::corrupt, "plain checksum of the answer does not fit");
                }
            }
            offset += step;
            length -= step;
        }
        return out;
    }

    sim::SimDisk disk;
    FakeLoop loop;
    StoreOptions options;
    std::unique_ptr<ChunkStore> store;
    uint64_t sequence = 0;
    Epoch epoch{1};
};

}  // namespace lumeofs::store
