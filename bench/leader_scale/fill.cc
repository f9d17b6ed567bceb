// SPDX-License-Identifier: Apache-2.0
#include "bench/leader_scale/fill.h"

#include <sys/stat.h>

#include "bench/offline_volume.h"
#include "common/base/release.h"
#include "metad/namespace/tables/tables.h"

namespace lumeofs::leader_scale {
namespace {

using namespace metad;

constexpr uint64_t kCheckedChunksMax = 100'000;

class BulkWriter {
public:
    BulkWriter(Db& db, Contents& contents) : t_(db), contents_(contents) {
        const bool has_state = t_.state_row.load(&t_.state);
        LFS_ASSERT(has_state);
        db.begin();
        put_le(reached_.data(), epoch().value);
        reached_[8] = reached_[16] = 1;
    }

    void fill_directory(InodeId ino) {
        InodeRow dir = t_.inodes.load(ino).value_or(InodeRow());
        contents_.first_chunks.push_back(t_.state.chunk_of(t_.state.chunk_counter + 1));
        for (uint64_t i = 0; i < kChunksPerDirectory / kChunksPerFile; ++i) {
            const InodeId file = add_file(dir);
            t_.dentries.insert({ino, std::to_string(i), file, S_IFREG >> 12, ++dir.last_cookie});
        }
        t_.inodes.update(dir);
        t_.tally.add(t_.state.last_chunk(), 3, kChunksPerDirectory);
    }

    // In the order of the index, which is many times faster.
    void index_node(uint64_t node, const std::vector<ChunkId>& chunks) {
        Statement insert(t_.db, "INSERT INTO chunk_node VALUES(?1,?2,1)");
        std::map<uint64_t, wire::RangeDigest> ranges;
        for (const ChunkId chunk : chunks) {
            insert.run(node, chunk);
            ranges[wire::range_of(chunk)].add(chunk);
        }
        for (const auto& [range, one] : ranges)
            t_.late.change(
                "INSERT INTO holding VALUES(?1,?2,?3,?4)", node, range, one.count, one.sum);
    }

    void commit() {
        t_.tree.carry_up();
        t_.write_memory();
        t_.db.commit();
        t_.db.checkpoint();
    }

private:
    Epoch epoch() const { return make_epoch(t_.state.cluster.generation, 1); }

    InodeId add_file(const InodeRow& dir) {
        InodeRow file;
        file.ino = t_.state.next_inode();
        file.mode = S_IFREG | 0644;
        file.version = file.nlink = 1;
        file.size = (kChunksPerFile - 1) * kChunkSize + 8'192;
        file.ctime_ns = file.btime_ns = dir.ctime_ns;
        file.parent = dir.ino;
        file.chunks = file.blocks = kChunksPerFile;
        t_.inodes.insert(file);
        ++t_.state.totals.inodes;
        t_.state.totals.bytes += file.size;
        for (uint32_t index = 0; index < kChunksPerFile; ++index) add_chunk(file.ino, index);
        contents_.files.push_back(file.ino);
        return file.ino;
    }

    void add_chunk(InodeId file, uint32_t index) {
        const ChunkId id = t_.state.next_chunk();
        const uint64_t first = prng_.below(kChunkds), step = 1 + prng_.below(8);
        std::vector<NodeId> members;
        for (uint64_t i = 0; i < 3; ++i) {
            const uint64_t node = (first + i * step) % kChunkds;
            members.emplace_back(kFirstChunkd + node);
            contents_.held[node].push_back(id);
        }
        chunk_.run(
            id, epoch(), uint32_t{ChunkRow().state}, pack_nodes(members), file, index, reached_);
        map_.run(file, index, id, kChunkSize);
        t_.chunk_users.insert(id, {file, index});
        ++t_.state.totals.chunks;
    }

    Tables t_;
    Contents& contents_;
    Prng prng_{1};
    Bytes reached_ = Bytes(24);
    Statement chunk_{t_.db,
                     "INSERT INTO chunk VALUES(?1,?2,?3,?4,3,0,x'',x'',3,?5,?6,1,?7,0,0,0,0)"};
    Statement map_{t_.db, "INSERT INTO map VALUES(?1,?2,?3,?4,1,1)"};
};

std::vector<InodeId> make_directories(const std::string& dir, uint64_t count) {
    Alone volume(dir);
    wire::ApplyBootstrapT first;
    first.cluster_id_low = 1;
    first.default_replicas = 3;
    first.min_write_replicas = 2;
    first.format = kNewestFormat;
    volume.apply(first);
    std::vector<InodeId> made;
    for (uint64_t i = 0; i < count; ++i)
        made.emplace_back(volume.make(kRootInode.value, std::to_string(i), S_IFDIR));
    volume.end_session();
    return made;
}

Result<Contents> write_rows(const std::string& dir, const std::vector<InodeId>& directories) {
    Contents contents;
    const auto db = must(Db::open({database_of(dir), ""}));
    BulkWriter writer(*db, contents);
    for (const InodeId ino : directories) {
        writer.fill_directory(ino);
        if (contents.first_chunks.size() % 1'000 != 0) continue;
        writer.commit();
        db->begin();
    }
    for (uint64_t i = 0; i < kChunkds; ++i) writer.index_node(kFirstChunkd + i, contents.held[i]);
    writer.commit();
    // The last transaction leaves a WAL far larger than a metad's, which each would replay.
    db->exec("PRAGMA wal_checkpoint(TRUNCATE)");
    LFS_TRY(db->error());
    return contents;
}

Result<LogIndex> checked_index(const std::string& dir) {
    const Alone volume(dir);
    if (volume.state->totals().chunks <= kCheckedChunksMax) {
        const std::vector<std::string> broken = volume.state->check_invariants();
        if (!broken.empty()) return Status(Errc::corrupt, broken.front());
    }
    return volume.state->applied();
}

}  // namespace

Contents fill(const std::string& dir, uint64_t chunks) {
    Contents contents = must(write_rows(dir, make_directories(dir, chunks / kChunksPerDirectory)));
    make_cluster(dir, must(checked_index(dir)));
    // Otherwise the kernel writes the copies back during the measurements.
    PosixFileSystem fs;
    for (const int copy : {2, 3})
        ignore(must(fs.open(database_of(dir, copy), {}))->sync(), "the metad will fail too");
    return contents;
}

}  // namespace lumeofs::leader_scale
