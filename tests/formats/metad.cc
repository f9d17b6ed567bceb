// SPDX-License-Identifier: Apache-2.0
// Samples of what a metad keeps: the files of its log, the database, and the members of the group,
// which stand in the log and in messages.
// single-thread: the test.
#include "metad/consensus/hard_state_store.h"
#include "metad/consensus/identity.h"
#include "metad/consensus/log_format.h"
#include "metad/consensus/log_store.h"
#include "metad/consensus/snapshot_store.h"
#include "metad/consensus/witness.h"
#include "metad/namespace/sqlite/db.h"
#include "metad/namespace/tables/tables.h"
#include "metad/raft/membership.h"
#include "tests/formats/formats.h"
#include "tests/support/world/sim_sqlite_vfs.h"
#include "tests/unit/fake_loop.h"
#include "tests/unit/metad/namespace/fixture.h"

namespace lumeofs::formats {
namespace {

using raft::MemberRole;

// --- data_dir/raft -------------------------------------------------------------------------------

const raft::Membership kMembers = {{{NodeId{1}, MemberRole::voter, "10.0.0.1:9100", {11, 12}},
                                    {NodeId{2}, MemberRole::learner, "b:1", {21, 22}}}};
const raft::HardState kVote = {Term{6}, NodeId{2}, {21, 22}};
const consensus::Witnesses kOthers = {{NodeId{2}, {{21, 22}, {3, 4}, Term{5}, LogIndex{6}}}};
const consensus::LogStoreOptions kLog = {
    .dir = "/raft/log", .log_id = 0xABCDEF, .segment_bytes = 64 << 10};

consensus::Identity identity() {
    return {.cluster = {1, 2},
            .node = NodeId{3},
            .node_uuid = {4, 5},
            .log_id = kLog.log_id,
            .life = {6, 7},
            .known = {8, 9},
            .ready = true};
}

raft::Entry entry(uint64_t index, uint64_t term, raft::EntryKind kind, const std::string& text) {
    return {
        LogIndex{index}, Term{term}, kind, std::make_shared<const Bytes>(text.begin(), text.end())};
}

Files write_raft() {
    using raft::EntryKind;
    sim::SimDisk disk;
    FakeLoop loop;
    for (const char* dir : {"/raft/log", "/raft/snapshot"}) REQUIRE(disk.make_dirs(dir).is_ok());
    REQUIRE(save_identity(disk, "/raft/identity", identity()).is_ok());
    REQUIRE(save_witnesses(disk, "/raft/others", kOthers).is_ok());
    auto votes = consensus::HardStateStore::create(disk, "/raft/hard_state", kLog.log_id);
    REQUIRE(votes.is_ok());
    REQUIRE((*votes)->save(kVote, 2).is_ok());
    auto log = consensus::LogStore::create(disk, kLog, {LogIndex{10}, Term{2}, kMembers});
    REQUIRE(log.is_ok());
    REQUIRE((*log)
                ->write({},
                        {entry(11, 3, EntryKind::empty, ""),
                         entry(12, 3, EntryKind::command, "void"),
                         entry(13, 3, EntryKind::command, "void")})
                .is_ok());
    REQUIRE((*log)->write(LogIndex{13}, {}).is_ok());
    REQUIRE((*log)->write(LogIndex{12}, {entry(12, 4, EntryKind::command, "mkdir")}).is_ok());
    REQUIRE((*log)->sync().is_ok());
    consensus::SnapshotStore snapshots(loop, disk, "/raft/snapshot", "/raft/install");
    REQUIRE(snapshots.begin_install({LogIndex{20}, Term{5}, kMembers, 3}).is_ok());
    return files_of(disk);
}

void read_raft(const Files& fixture) {
    sim::SimDisk disk;
    FakeLoop loop;
    put_files(disk, fixture);
    REQUIRE(disk.make_dirs("/raft/snapshot").is_ok());
    const auto who = consensus::load_identity(disk, "/raft/identity");
    REQUIRE(who.is_ok());
    REQUIRE(save_identity(disk, "/again", *who).is_ok());
    CHECK(*read_file(disk, "/again", 4096) == write_raft()["/raft/identity"]);
    CHECK(consensus::load_witnesses(disk, "/raft/others") == kOthers);
    const auto votes = consensus::HardStateStore::open(disk, "/raft/hard_state", kLog.log_id);
    REQUIRE(votes.is_ok());
    CHECK((*votes)->state() == kVote);
    CHECK((*votes)->synced_batch() == 2);
    CHECK(consensus::LogStore::told_synced(disk, kLog) == 4);
    const auto log = consensus::LogStore::open(disk, kLog, 0);
    REQUIRE(log.is_ok());
    CHECK((*log)->floor() == raft::SnapshotDescriptor{LogIndex{10}, Term{2}, kMembers});
    const auto entries = (*log)->load_entries(LogIndex{11}, (*log)->last(), 4096);
    REQUIRE(entries.is_ok());
    REQUIRE(entries->size() == 2);
    CHECK((*entries)[0].term.value == 3);
    CHECK((*entries)[0].kind == raft::EntryKind::empty);
    CHECK((*entries)[1].term.value == 4);
    CHECK((*entries)[1].kind == raft::EntryKind::command);
    CHECK(as_text(*(*entries)[1].payload) == "mkdir");
    consensus::SnapshotStore snapshots(loop, disk, "/raft/snapshot", "/raft/install");
    const auto pending = snapshots.open();
    REQUIRE(pending.is_ok());
    REQUIRE(pending->has_value());
    CHECK((*pending)->snapshot == raft::SnapshotDescriptor{LogIndex{20}, Term{5}, kMembers, 3});
}

TEST_CASE("the log of a later release is not taken for a damaged one") {
    sim::SimDisk disk;
    Files files = write_raft();
    Bytes& file = files["/raft/identity"];
    file = of_later_release(file, "format_revision ", "checksum {:016x}\n");
    put_files(disk, files);
    CHECK(consensus::load_identity(disk, "/raft/identity").code() == Errc::config);
}

// --- the database --------------------------------------------------------------------------------

struct Database {
    metad::StateMachineOptions options() {
        metad::StateMachineOptions options;
        options.path = "/state/metad.db";
        options.vfs = vfs.name();
        return options;
    }
    sim::SimDisk disk;
    sim::SimSqliteVfs vfs{"formats", disk, 1};
};

Files write_database() {
    Database database;
    REQUIRE(database.disk.make_dirs("/state").is_ok());
    {
        metad::Machine state(database.options());
        state.boot();
        wire::ApplyNodeT node;
        node.node = 11;
        node.role = static_cast<uint8_t>(Role::chunkd);
        node.uuid_high = 1;
        node.uuid_low = 2;
        node.address = "10.0.0.11:10101";
        node.zone = "rack1";
        node.state = static_cast<uint8_t>(wire::NodeState::online);
        node.new_incarnation = true;
        node.disk_logs = "d 5";
        REQUIRE(state.command(node).errc == 0);
        state.as = state.session();
        const uint64_t dir = state.dir(metad::kRoot, "dir");
        state.write_inline(state.file(dir, "small"), 0, "hello");
        state.make(dir, "link", S_IFLNK | 0777, "small");
        const uint64_t big = state.big_file(dir, "big", kChunkSize + 100);
        REQUIRE(state.truncate(big, 50).errc == 0);
        wire::SetXattrT xattr;
        xattr.ino = big;
        xattr.name = "user.x";
        xattr.value = {1, 2};
        REQUIRE(state.mutate(xattr).errc == 0);
        REQUIRE(state.sm->checkpoint_now().is_ok());
    }
    Files files = files_of(database.disk);
    files.erase("/state/metad.db-wal");
    files.erase("/state/metad.db-copied");  // of that WAL
    return files;
}

void read_database(const Files& fixture) {
    Database database;
    put_files(database.disk, fixture);
    metad::Machine state(database.options());
    state.check();
    state.as = state.sm->sessions().at(0).id.value;
    CHECK(state.sm->sessions()[0].host == "host");
    CHECK(state.names(metad::kRoot) == std::vector<std::string>{"dir"});
    const uint64_t dir = state.lookup(metad::kRoot, "dir").attr->ino;
    CHECK(state.names(dir) == std::vector<std::string>{"small", "link", "big"});
    CHECK(state.data(state.lookup(dir, "small").attr->ino) == "hello");
    CHECK(state.lookup(dir, "link").attr->mode == (S_IFLNK | 0777));
    const wire::AttrT big = *state.lookup(dir, "big").attr;
    CHECK(big.size == 50);
    CHECK(big.nlink == 1);
    wire::GetXattrT xattr;
    xattr.ino = big.ino;
    xattr.name = "user.x";
    CHECK(state.query(xattr).data == Bytes{1, 2});
    const auto chunk = state.sm->chunk_at(InodeId{big.ino}, 0);
    REQUIRE(chunk);
    CHECK(chunk->members == std::vector<NodeId>{NodeId{11}, NodeId{12}, NodeId{13}});
    REQUIRE(chunk->marks.size() == 1);
    CHECK(chunk->marks[0] == metad::ShrinkMark{chunk->epoch, 50});
    const auto node = state.sm->node(NodeId{11});
    REQUIRE(node);
    CHECK(node->address == "10.0.0.11:10101");
    CHECK(node->uuid_low == 2);
    CHECK(node->disk_logs == "d 5");
    CHECK(state.sm->cluster().cluster_id_low == 8);
}

Files write_tables() {
    std::string sql;
    for (const char* statement : metad::kCreateStatements) sql += statement;
    return {{"sql", Bytes(sql.begin(), sql.end())}};
}

// -------------------------------------------------------------------------------------------------

Files write_membership() { return {{"membership", raft::encode_membership(kMembers)}}; }

void read_membership(const Files& fixture) {
    const auto members = raft::decode_membership(fixture.at("membership"));
    REQUIRE(members.is_ok());
    CHECK(*members == kMembers);
}

}  // namespace

const Format kMembership = {"membership",
                            raft::kMembershipRevision,
                            "kMembershipRevision (metad/raft/membership.h)",
                            write_membership,
                            read_membership};
const Format kMetadRaft = {"metad_raft",
                           consensus::kStorageRevision,
                           "kStorageRevision (metad/consensus/log_format.h)",
                           write_raft,
                           read_raft};
const Format kMetadDatabase = {"metad_database",
                               metad::Db::kRevision,
                               "Db::kRevision (metad/namespace/sqlite/db.h)",
                               write_database,
                               read_database,
                               false};
const Format kMetadTables = {"metad_tables",
                             kMetadDatabase.revision,
                             kMetadDatabase.constant,
                             write_tables,
                             [](const Files& /*see kMetadDatabase*/) {}};

}  // namespace lumeofs::formats
