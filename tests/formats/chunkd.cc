// SPDX-License-Identifier: Apache-2.0
// Samples of what a chunkd keeps: a disk as the store leaves it, read through the store; the
// records on it one by one, whose bytes are compared; and who the chunkd is.
// single-thread: the test.
#include "chunkd/replication/base/configuration.h"
#include "chunkd/replication/base/version_vector.h"
#include "chunkd/replication/shards/shard_store.h"
#include "chunkd/service/identity.h"
#include "chunkd/store/chunks/chunk.h"
#include "chunkd/store/files/displaced_list.h"
#include "chunkd/store/files/identity.h"
#include "chunkd/store/files/index_log.h"
#include "chunkd/store/files/wal.h"
#include "chunkd/store/files/witness.h"
#include "common/coding/code.h"
#include "tests/formats/formats.h"
#include "tests/unit/chunkd/store/fixture.h"

namespace lumeofs::formats {
namespace {

using namespace store;

Bytes text(const std::string& words) { return Bytes(words.begin(), words.end()); }

WriteName name(uint64_t sequence) { return {Epoch{1}, Incarnation{1}, sequence}; }

// --- a disk as the store leaves it ---------------------------------------------------------------

constexpr ChunkId kInIndex{1};  // by a checkpoint
constexpr ChunkId kInLog{2};    // behind it
constexpr ChunkId kRemoved{3};

StoreOptions disk_options() {
    StoreOptions options = small_options();
    options.direct_min = 4096;
    return options;
}

void fill(StoreFixture& box, ChunkId chunk) {
    box.sequence = 0;
    REQUIRE(box.create(chunk).is_ok());
    REQUIRE(box.put(chunk, 0, text("some bytes")).is_ok());
    WriteRecord cut = box.named(chunk, RecordKind::truncate);
    cut.length = 4;
    cut.shrink_epoch = Epoch{1};
    REQUIRE(box.apply(cut).is_ok());
    WriteRecord last = box.named(chunk, RecordKind::data);
    last.session = SessionId{5};
    last.write_no = 9;
    last.lowest_outstanding = 8;
    last.offset = 2 * kBlockSize;
    last.length = kBlockSize;
    last.commit_point = name(3);
    last.version_vector = text("vector");
    last.blob = text("blob");
    Bytes block = text("straight home");
    block.resize(kBlockSize);
    REQUIRE(box.apply(last, block).is_ok());
}

Files write_disk() {
    StoreFixture box(disk_options());
    REQUIRE(box.open().is_ok());
    fill(box, kInIndex);
    REQUIRE(box.create(kRemoved).is_ok());
    REQUIRE(box.store->remove(kRemoved, [](const Status&) {}).is_ok());
    box.loop.run_ready();
    REQUIRE(box.store->checkpoint_now().is_ok());
    fill(box, kInLog);
    return files_of(box.disk);
}

void read_disk(const Files& fixture) {
    StoreFixture box(disk_options());
    put_files(box.disk, fixture);
    REQUIRE(box.open().is_ok());
    CHECK(box.store->chunk_count() == 2);
    CHECK(box.store->trash(9).size() == 1);
    for (ChunkId chunk : {kInIndex, kInLog}) {
        CHECK(box.store->doubt(chunk) == Doubt::none);
        CHECK(*box.get(chunk, 0, 5) == text(std::string("some\0", 5)));
        CHECK(*box.get(chunk, 2 * kBlockSize, 13) == text("straight home"));
        const auto meta = box.store->meta(chunk);
        REQUIRE(meta.is_ok());
        CHECK(meta->epoch == Epoch{1});
        CHECK(meta->applied == name(4));
        CHECK(meta->commit_point == name(3));
        CHECK(meta->length == 3 * kBlockSize);
        CHECK(meta->shrink_epoch == Epoch{1});
        CHECK(meta->version_vector == text("vector"));
        CHECK(meta->blob == text("blob"));
        const auto in_doubt = box.store->in_doubt(chunk);
        REQUIRE(in_doubt.is_ok());
        REQUIRE(in_doubt->size() == 1);
        CHECK(in_doubt->front().name == name(4));
        CHECK(in_doubt->front().write_no == 9);
        const auto sessions = box.store->session_writes(chunk);
        REQUIRE(sessions.is_ok());
        REQUIRE(sessions->size() == 1);
        CHECK(sessions->front().session == SessionId{5});
        CHECK(sessions->front().lowest_outstanding == 8);
        CHECK(sessions->front().done == std::vector<uint64_t>{9});
    }
}

// --- a disk with families ------------------------------------------------------------------------

constexpr ChunkId kAncestor{4};
constexpr Lineage kLineage{kAncestor, 7};

Bytes shared_unit() {
    Bytes unit = text("shared");
    unit.resize(kUnitBytes);
    return unit;
}

Files write_family_disk() {
    StoreFixture box(disk_options());
    REQUIRE(box.open().is_ok());
    REQUIRE(box.create(kAncestor).is_ok());
    REQUIRE(box.put(kAncestor, 0, shared_unit()).is_ok());
    for (ChunkId chunk : {kInIndex, kInLog}) {
        REQUIRE(box.store->checkpoint_now().is_ok());
        WriteRecord create = box.named(chunk, RecordKind::create);
        create.lineage = kLineage;
        REQUIRE(box.apply(create).is_ok());
        WriteRecord copy = box.named(chunk, RecordKind::data);
        copy.origin = kAncestor;
        copy.length = kUnitBytes;
        REQUIRE(box.apply(copy, shared_unit()).is_ok());
        REQUIRE(box.put(chunk, kUnitBytes, text("own")).is_ok());
    }
    return files_of(box.disk);
}

void read_family_disk(const Files& fixture) {
    StoreFixture box(disk_options());
    put_files(box.disk, fixture);
    REQUIRE(box.open().is_ok());
    CHECK(as_text(box.disk.content("/disk/identity")).starts_with("format 6"));
    CHECK(box.store->space().used_bytes == 3 * kUnitBytes);
    for (ChunkId chunk : {kInIndex, kInLog}) {
        CHECK(box.store->doubt(chunk) == Doubt::none);
        CHECK(box.store->meta(chunk)->lineage == kLineage);
        CHECK(*box.get(chunk, 0, kUnitBytes) == shared_unit());
        CHECK(*box.get(chunk, kUnitBytes, 3) == text("own"));
    }
}

// --- the list of displaced chunks ----------------------------------------------------------------

constexpr ChunkId kOfVolume{(uint64_t{1} << 62) + 5};

Files write_displaced() {
    StoreFixture box(disk_options());
    REQUIRE(box.disk.make_dirs("/disk").is_ok());
    QueuedFiles files(box.disk, box.loop, "/disk", {[](const Status&) {}, [] {}});
    files.start();
    DisplacedList list(files, "/disk");
    for (const ChunkId chunk : {kOfVolume, kInIndex, kRemoved}) list.add(chunk);
    list.remove({kRemoved});
    box.loop.run_for(kSecond);
    return {{"/disk/displaced", files_of(box.disk).at("/disk/displaced")}};
}

void read_displaced(const Files& fixture) {
    StoreFixture box(disk_options());
    put_files(box.disk, write_disk());
    put_files(box.disk, fixture);
    REQUIRE(box.open().is_ok());
    for (const ChunkId chunk : {kInIndex, kOfVolume})
        CHECK(box.store->take_displaced(group_of(chunk), 9) == std::vector{chunk});
}

// --- its records, one by one ---------------------------------------------------------------------

constexpr uint64_t kUuid = 0xABCDEF;

LogRecord log_record() {
    LogRecord record;
    record.change.chunk = ChunkId{1};
    record.change.name = {Epoch{2}, Incarnation{3}, 4};
    record.change.session = SessionId{5};
    record.change.write_no = 6;
    record.change.lowest_outstanding = 7;
    record.change.offset = 8;
    record.change.length = 9;
    record.change.shrink_epoch = Epoch{10};
    record.change.commit_point = {Epoch{11}, Incarnation{12}, 13};
    record.change.version_vector = text("vector");
    record.change.blob = text("blob");
    record.aux = 14;
    record.wall = 15;
    record.runs = {{0, 1, RunKind::image, {16}}, {1, 1, RunKind::direct, {17}}};
    record.runs.push_back({2, 3, RunKind::hole, {}});
    record.units = {{18, 19}};
    return record;
}

Chunk chunk_of_index() {
    Chunk chunk(ChunkId{1});
    chunk.meta.epoch = Epoch{2};
    chunk.meta.applied = name(3);
    chunk.meta.commit_point = name(4);
    chunk.meta.length = 5;
    chunk.meta.shrink_epoch = Epoch{6};
    chunk.meta.version_vector = text("vector");
    chunk.meta.blob = text("blob");
    chunk.trash = 7;
    chunk.whole_after = 8;
    chunk.removed_at = 9;
    chunk.used_units = 10;
    chunk.in_doubt = {{name(11), RecordKind::zero, SessionId{12}, 13, 14, 15, 16}};
    chunk.sessions = {{SessionId{17}, 18, {19, 20}}};
    chunk.page_at[1] = {21, 22, 23};
    return chunk;
}

Bytes encoded(const LogRecord& record) {
    ByteWriter out;
    encode_record(record, out);
    return out.take();
}

replication::ReplicaRecord replica() {
    replication::ReplicaRecord record;
    record.complete = record.from_start = true;
    record.config.state = wire::ChunkState::sealed;
    record.config.members = {NodeId{1}, NodeId{2}};
    record.config.joiner = NodeId{3};
    record.config.marks = {{Epoch{4}, 5}};
    record.voids = {{SessionId{6}, 7}};
    return record;
}

Files write_records() {
    sim::SimDisk disk;
    for (const char* dir : {"/wal", "/index"}) REQUIRE(disk.make_dirs(dir).is_ok());
    REQUIRE(claim_disks(disk, small_options()).is_ok());
    Witness witness(disk, "", kUuid);
    REQUIRE(witness.open().is_ok());
    REQUIRE(witness.note(9).is_ok());

    Wal wal(disk, "/wal", kUuid, 64 << 10, 64 << 10);
    REQUIRE(wal.open().is_ok());
    REQUIRE(wal.start({}, {}, 0).is_ok());
    Bytes image = text("image");
    image.resize(kBlockSize);
    REQUIRE(wal.append(encoded(log_record()), 1, {Buffer::copy_of(image)}).is_ok());

    IndexLog index(disk, "/index", 1, kUuid);
    REQUIRE(index.begin(true, 4096).is_ok());
    const Bytes meta = encode_meta(chunk_of_index());
    Entry entry;
    entry.meta_at = index.append(IndexKind::meta, 1, meta);
    entry.last = chunk_of_index().summary();
    ByteWriter directory;
    directory.put<uint32_t>(1);
    put_entry(directory, {7, ChunkId{1}}, entry);
    index.append(IndexKind::directory, 0, directory.out());
    Page page;
    page.set_sum(1, 2);
    page.set_unit(3, 4);
    index.append(IndexKind::page, 1, page.encode(1, 7));
    REQUIRE(index.commit({{5, 6, {7, 8}}, 9, 10, 11}).is_ok());

    replication::VersionVector versions;
    versions.record(NodeId{1}, Incarnation{2}, 3);
    Files files = files_of(disk);
    files["replica"] = replication::encode_record(replica());
    files["versions"] = versions.encode();
    return files;
}

// That a whole disk is read, see above.
void read_records(const Files& fixture) {
    sim::SimDisk disk;
    put_files(disk, fixture);
    Wal wal(disk, "/wal", kUuid, 64 << 10, 64 << 10);
    REQUIRE(wal.open().is_ok());
    uint64_t synced = 0;
    const auto batches = wal.follow({}, &synced);
    REQUIRE(batches.is_ok());
    REQUIRE(batches->size() == 1);
    ByteReader records(batches->front().records);
    const auto record = decode_record(records);
    REQUIRE(record.is_ok());
    CHECK(encoded(*record) == encoded(log_record()));

    const auto visit = [](const IndexLog::Record& found) {
        if (found.kind != IndexKind::meta) return Status();
        const auto chunk = decode_meta(found.body, ChunkId{1});
        REQUIRE(chunk.is_ok());
        CHECK(encode_meta(**chunk) == encode_meta(chunk_of_index()));
        return Status();
    };
    IndexLog index(disk, "/index", 1, kUuid);
    IndexCommit commit;
    bool damaged = false;
    REQUIRE(index.open(visit, &commit, &damaged).is_ok());
    CHECK(commit.replay_from.place.offset == 8);
    CHECK(commit.losses == 11);

    const auto found = replication::decode_record(fixture.at("replica"));
    REQUIRE(found.is_ok());
    CHECK(replication::encode_record(*found) == replication::encode_record(replica()));
    const auto versions = replication::VersionVector::decode(fixture.at("versions"));
    CHECK(versions.encode() == write_records()["versions"]);
}

// --- shards --------------------------------------------------------------------------------------

Files write_shards() {
    using namespace replication;
    // Byte j of a parity of these is the factor of shard j.
    std::map<uint32_t, Buffer> units;
    for (uint32_t j = 0; j < 12; ++j) {
        Bytes unit(32);
        unit[j] = 1;
        units[j] = Buffer::copy_of(unit);
    }
    Files files;
    for (const Buffer& row : coding::derive(units, {12, 13, 14, 15})) {
        files["matrix"].insert(files["matrix"].end(), row.data(), row.data() + row.size());
    }
    const Stripe stripe{
        ChunkId{7}, 2, 1'001, {NodeId{1}, NodeId{2}, NodeId{3}}, ChunkId{5}, Epoch{6}};
    StoreFixture box(disk_options());
    REQUIRE(box.open().is_ok());
    REQUIRE(ShardStore(*box.store).begin(stripe, 1, {}, {}).is_ok());
    files["record"] = box.store->meta(stripe.id)->blob;
    const ShardRange table = table_of(stripe, 0), part = table_for(stripe, {2, 20, 5});
    const ShardSums sums =
        sums_of(filled_up(blocks_of(Buffer::copy_of(Bytes(kBlockSize, 'x')), 0), 2));
    files["table"] = text(fmt::format("{}+{} {}+{} {:x} {:x} {}",
                                      table.first,
                                      table.count,
                                      part.first,
                                      part.count,
                                      sums[0],
                                      sums[1],
                                      kShardWhole.value));
    return files;
}

void read_shards(const Files& fixture) { CHECK(write_shards() == fixture); }

// --- who a chunkd is -----------------------------------------------------------------------------

Files write_identity_file() {
    sim::SimDisk disk;
    Prng random(1);
    auto identity = chunkd::NodeIdentity::open(disk, {"/data"}, NodeId{3}, random);
    REQUIRE(identity.is_ok());
    REQUIRE((*identity)->join_cluster(4, 5).is_ok());
    return files_of(disk);
}

void read_identity_file(const Files& fixture) {
    sim::SimDisk disk;
    put_files(disk, fixture);
    Prng random(2);
    const auto identity = chunkd::NodeIdentity::open(disk, {"/data"}, NodeId{3}, random);
    REQUIRE(identity.is_ok());
    Prng first(1);
    CHECK((*identity)->uuid_high == first.next());
    CHECK((*identity)->uuid_low == first.next());
    CHECK((*identity)->cluster_high == 4);
    CHECK((*identity)->cluster_low == 5);
}

TEST_CASE("the disk of a later release is not taken for a damaged one") {
    sim::SimDisk disk;
    Files files = write_disk();
    Bytes& file = files["/disk/identity"];
    file = of_later_release(file, "format ", "sum {:016x}\n");
    put_files(disk, files);
    CHECK(claim_disks(disk, disk_options()).status().code() == Errc::config);

    files = write_identity_file();
    Bytes& node = files["/data/chunkd.identity"];
    node = of_later_release(node, "format ", "sum {}\n");
    put_files(disk, files);
    Prng random(1);
    const auto identity = chunkd::NodeIdentity::open(disk, {"/data"}, NodeId{3}, random);
    CHECK(identity.code() == Errc::config);
}

}  // namespace

const Format kChunkdIdentity = {"chunkd_identity",
                                chunkd::NodeIdentity::kRevision,
                                "NodeIdentity::kRevision (chunkd/service/identity.h)",
                                write_identity_file,
                                read_identity_file};
const Format kChunkdDisk = {"chunkd_disk",
                            kDiskRevision,
                            "kDiskRevision (chunkd/store/files/index_format.h)",
                            write_disk,
                            read_disk,
                            false};
const Format kChunkdFamilies = {"chunkd_families",
                                kFamilyDiskRevision,
                                "kFamilyDiskRevision (chunkd/store/files/index_format.h)",
                                write_family_disk,
                                read_family_disk,
                                false};
const Format kChunkdDisplaced = {"chunkd_displaced",
                                 DisplacedList::kRevision,
                                 "DisplacedList::kRevision (chunkd/store/files/displaced_list.h)",
                                 write_displaced,
                                 read_displaced};
const Format kShards = {"shards",
                        1,
                        "kShardRevision (chunkd/replication/shards/shard_store.cc)",
                        write_shards,
                        read_shards};
const Format kChunkdRecords = {
    "chunkd_records", kDiskRevision, kChunkdDisk.constant, write_records, read_records};

}  // namespace lumeofs::formats
