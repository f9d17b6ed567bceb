// SPDX-License-Identifier: Apache-2.0
// The stored form of each typed record, and its parser. The expected rows are a released format:
// never change one to make a test pass.
#include <doctest/doctest.h>
#include <fmt/format.h>

#include <algorithm>
#include <tuple>

#include "common/base/prng.h"
#include "metad/namespace/records/backup_schedule.h"
#include "metad/namespace/records/change_retention.h"
#include "metad/namespace/records/cluster.h"
#include "metad/namespace/records/file_page.h"
#include "metad/namespace/records/nodes.h"
#include "metad/namespace/records/restore.h"
#include "metad/namespace/records/rollback.h"
#include "metad/namespace/records/sessions.h"
#include "metad/namespace/records/settings.h"
#include "metad/namespace/records/snapshot_lock.h"
#include "metad/namespace/records/snapshot_schedule.h"
#include "metad/namespace/records/upkeep.h"
#include "metad/namespace/records/volumes.h"
#include "metad/namespace/records/write_fence.h"

namespace lumeofs::metad::record {
namespace {

using Phase = DormantSession::Phase;
using Verdict = DormancyVerdict::Verdict;
using Stage = Rollback::State;

constexpr NodeId kChunkd{7};
constexpr SessionId kSession{8};
constexpr InodeId kDir{9};
constexpr Nanos kSavedAt = 55;

wire::ApplyDirectiveT op_of(const RecordChange& change) {
    return *change.command().AsApplyDirective();
}

// kind|node|word|until|amount
std::string shown(const std::optional<RecordChange>& change) {
    if (!change) return "nothing";
    const wire::ApplyDirectiveT op = op_of(*change);
    return fmt::format("{}{}|{}|{}|{}|{}",
                       op.withdraw ? "erase " : "",
                       static_cast<int>(op.kind),
                       op.node,
                       op.word,
                       op.until_ns,
                       op.amount);
}

RecordChange raw_row(uint8_t kind, uint64_t node, const std::string& word, uint64_t amount = 0) {
    return RecordChange({static_cast<wire::DirectiveKind>(kind), NodeId{node}, word, 0, 0, amount});
}

Records stored(const std::vector<RecordChange>& saves) {
    std::vector<DirectiveRow> rows;
    for (const RecordChange& save : saves) {
        const wire::ApplyDirectiveT op = op_of(save);
        rows.push_back({op.kind, NodeId{op.node}, op.word, kSavedAt, op.until_ns, op.amount});
    }
    std::ranges::sort(
        rows, {}, [](const DirectiveRow& row) { return std::tie(row.kind, row.node, row.word); });
    return Records(std::move(rows));
}

// The record is saved as `row`, and is found again by `key` with all its fields.
template <typename Record, typename... Key>
void pin(const Record& record, const std::string& row, const Key&... key) {
    CAPTURE(row);
    CHECK(shown(record.save()) == row);
    const Records records = stored({record.save()});
    if constexpr (requires { Record::exists(records, key...); }) {
        CHECK(Record::exists(records, key...));
        CHECK(!Record::exists({}, key...));
    }
    if constexpr (requires { &Record::load; }) {
        const std::optional<Record> loaded = Record::load(records, key...);
        REQUIRE(loaded);
        CHECK(shown(loaded->save()) == row);
        if constexpr (requires { loaded->since; }) CHECK(loaded->since == kSavedAt);
    }
    if constexpr (requires { &Record::load_all; })
        CHECK(shown(Record::load_all(records).at(0).save()) == row);
    if constexpr (requires { record.erase(); }) CHECK(shown(record.erase()) == "erase " + row);
}

uint64_t any_number(Prng& prng) {
    const uint64_t shift = prng.below(64);
    return prng.next() >> shift;
}

std::string mangled(std::string text, Prng& prng) {
    for (uint64_t edits = prng.between(1, 3); edits > 0; --edits) {
        const size_t at = prng.below(text.size() + 1);
        text.erase(at, prng.below(3));
        text.insert(
            at, 1, prng.chance(1, 2) ? " 09sd-\""[prng.below(7)] : static_cast<char>(prng.next()));
    }
    return text;
}

MapVersion web_volume(uint32_t group) {
    MapVersion version{4};
    version.change.group = group;
    version.change.name = "web";
    return version;
}

TEST_CASE("records: orders and settings keep their rows") {
    pin(Maintenance{kChunkd, 100}, "1|7||100|0", kChunkd, 99);
    pin(Decommission{kChunkd, 12}, "2|7||0|12", kChunkd);
    pin(RemovedChunkd{kChunkd}, "3|7||0|0", kChunkd);
    pin(RetiredMetad{NodeId{2}}, "4|2||0|0", NodeId{2});
    CHECK(shown(FormerMetad{NodeId{2}, "h2", 5}.save()) == "10|2|h2|0|5");
    CHECK(shown(raise_nodes_version()) == "erase 4|0||0|0");
    pin(Mute{kChunkd, "DISK_SLOW", 100}, "5|7|DISK_SLOW|100|0", kChunkd, "DISK_SLOW", 99);
    pin(Rebalance{100, 12}, "6|0||100|12");
    pin(ReplicaPass{ReplicaPass::goal_of(3, 2), ChunkId{12}}, "6|1|3 2|0|12");
    pin(RepairSpeed{2}, "7|0||0|2");
    pin(KeyGeneration{KeyStage::newest, 3}, "10|0|newest|0|3", KeyStage::newest);
    pin(KeyGeneration{KeyStage::current, 3}, "10|0|current|0|3", KeyStage::current);
    pin(KeyGeneration{KeyStage::oldest, 3}, "10|0|oldest|0|3", KeyStage::oldest);
    CHECK(shown(Format{2}.save()) == "11|0||0|2");
    CHECK(Format::load(stored({Format{2}.save()})).number == 2);
    pin(BackupSchedule{R"({"to":"/b"})"}, R"(12|0|{"to":"/b"}|0|0)");
    pin(WriteFence{}, "13|0||0|0");
    pin(ClusterStop{}, "24|0||0|0");
    CHECK(shown(ClusterStop::save(9)) == "24|0||0|9");
    pin(StopConfirmation{SessionId{7}}, "27|7||0|0", SessionId{7});
    CHECK(MirrorApplying::exists(stored({raw_row(14, 0, "")})));
    CHECK(!MirrorApplying::exists(stored({raw_row(14, 1, "state")})));
    pin(Followed{12}, "17|0||0|12");
    pin(TrashTime{100}, "20|0||0|100");
    pin(Setting{"trash_days", 3}, "21|0|trash_days|0|3", setting::kTrashDays);
    pin(Setting{"default_replicas", 3, true},
        "21|0|default_replicas|0|4611686018427387907",
        setting::kDefaultReplicas);
    pin(LongestNodeLease{100}, "21|0|longest_node_lease_ns|0|100");
    pin(SnapshotSchedule{kDir, 90 * kMinute, 5, 2}, "22|9|90m|0|8197", kDir, 90 * kMinute);
    pin(SnapshotSchedule{kDir, kHour, 5, 0, 77}, "22|9|1h|77|5", kDir, kHour);
    CHECK(shown(SnapshotLock{7, 100}.save()) == "29|7||0|100");
    CHECK(shown(ChangeRetention{60, 100}.save()) == "30|0||60|100");
    pin(SnapshotSchedule{kDir, 7 * kDay, 4'000, 0}, "22|9|7d|0|4000", kDir, 7 * kDay);
}

TEST_CASE("records: restores and sessions keep their rows") {
    pin(OutdatedMetadata{3}, "8|0||0|3");
    pin(Adoption{4}, "9|0||0|4");
    pin(RestorePoint{100}, "12|0|restored|0|100");
    pin(UnlocatedChunks{ChunkId{12}}, "12|0|unlocated|0|12");
    pin(FirstSearch{}, "12|0|locating|0|0");
    pin(NewerFileCount{4, 12}, "12|0|newer 4|0|12", 4U);
    pin(RestoreReviewed{4}, "12|0|reviewed 4|0|0", 4U);
    pin(UnknownFreed{4}, "12|0|freed 4|0|0", 4U);
    pin(FilePage(4, {{0, InodeId{16}}, {0, InodeId{26}}, {31, kDir}}), "12|0|files 10 a s1f 9|0|4");
    pin(DormantSession{kSession, Phase::asleep}, "18|8||0|1", kSession);
    pin(DormantSession{kSession, Phase::waking}, "18|8||0|2", kSession);
    pin(DormantSession{kSession, Phase::asleep_marked}, "18|8||0|3", kSession);
    CHECK(shown(DormantSession{kSession, Phase::awake}.save()) == "erase 18|8||0|0");
    pin(DormancyVerdict{kSession, Verdict::idle}, "18|8|idle|0|3", kSession, Verdict::idle);
    pin(DormancyVerdict{kSession, Verdict::writing},
        "18|8|writing|0|3",
        kSession,
        Verdict::writing);
    pin(LostChanges{kSession, 12}, "18|8|lost 12|0|3", kSession, 12U);
    pin(RecoveryDirectory{kDir, "lost+found-0"}, "19|9|lost+found-0|0|0", kDir, "lost+found-0");
}

TEST_CASE("records: a rollback keeps its row in each state") {
    const auto row = [](const std::string& state, const std::string& rest) {
        return R"(22|0|{"state":")" + state + R"(","id":1,"dir":9,"target":4)" + rest + "}|0|2";
    };
    const Rollback::Counts counts{6, 0};
    const std::string ended = R"(,"saved":5,"changes":6,"skipped":0)";
    pin(Rollback{2, Stage::running, 1, kDir, 4}, row("running", ""));
    pin(Rollback{2, Stage::running, 1, kDir, 4, 5}, row("running", R"(,"saved":5)"));
    pin(Rollback{2, Stage::cancelled, 1, kDir, 4}, row("cancelled", R"(,"why":null)"));
    pin(Rollback{2, Stage::done, 1, kDir, 4, 5, counts}, row("done", ended));
    pin(Rollback{2, Stage::incomplete, 1, kDir, 4, 5, counts}, row("incomplete", ended));
    Rollback failed{2, Stage::failed, 1, kDir, 4, 5, counts, "full"};
    pin(failed, row("failed", ended + R"(,"why":"full")"));
    failed.why.append(512 - op_of(failed.save()).word.size(), '.');
    CHECK(failed.fits());
    failed.why += '.';
    CHECK(!failed.fits());
}

TEST_CASE("records: a version of the map is erased by its stored bytes") {
    const wire::ApplyDirectiveT op = op_of(web_volume(3).save());
    CHECK(shown(web_volume(3).save()) == "15|4|" + op.word + "|0|0");
    const RecordChange padded = raw_row(15, 4, op.word + "....");
    const Records records = stored({padded});
    const MapVersion loaded = MapVersion::load_all(records).at(0);
    CHECK(loaded.change.name == "web");
    CHECK(shown(loaded.erase(records)) == "erase " + shown(padded));
    CHECK(MapVersion::load_all(stored({web_volume(kLastGroup + 1).save()})).empty());
}

TEST_CASE("records: types that share a kind do not see each other") {
    const Rollback older{1, Stage::running}, newer{2, Stage::done};
    const Records records = stored({older.save(),
                                    newer.save(),
                                    SnapshotSchedule{kDir, kHour, 5}.save(),
                                    BackupSchedule{"{}"}.save(),
                                    FilePage(1, {{0, kDir}}).save(),
                                    UnknownFreed{1}.save(),
                                    DormantSession{kSession, Phase::asleep}.save(),
                                    DormancyVerdict{kSession, Verdict::writing}.save(),
                                    LostChanges{kSession, 12}.save()});
    CHECK(Rollback::load(records) == newer);
    const std::vector<RecordChange> erasures = Rollback::erase_superseded(records);
    REQUIRE(erasures.size() == 1);
    CHECK(shown(erasures[0]) == "erase " + shown(older.save()));
    CHECK(SnapshotSchedule::load_all(records).size() == 1);
    CHECK(BackupSchedule::load_all(records).size() == 1);
    CHECK(FilePage::load_all(records).size() == 1);
    CHECK(DormantSession::load_all(records).size() == 1);
    CHECK(DormantSession::load_all(stored({LostChanges{kSession, 12}.save()})).empty());
    const std::vector<WriterNote> notes = WriterNote::load_all(records);
    REQUIRE(notes.size() == 2);
    CHECK((notes[0].lost_inodes == 12U && !notes[0].verdict));
    CHECK((notes[1].verdict == Verdict::writing && !notes[1].lost_inodes));
}

TEST_CASE("records: maintenance and mutes end at their time") {
    const Records records =
        stored({Maintenance{kChunkd, 200}.save(), Mute{{}, "X", 100}.save(), Rebalance().save()});
    CHECK(!Maintenance::load(records, kChunkd, 200));
    CHECK(!Mute::load(records, {}, "X", 100));
    CHECK(shown(erase_one_ended_before(records, 100)) == "nothing");
    CHECK(shown(erase_one_ended_before(stored({ChangeRetention{1, 1}.save()}), 100)) == "nothing");
    CHECK(shown(erase_one_ended_before(records, 101)) == "erase 5|0|X|100|0");
}

TEST_CASE("records: a volume follows only the cluster-wide records") {
    const auto step = [](const std::vector<RecordChange>& cluster,
                         const std::vector<RecordChange>& volume) {
        const auto next = next_follow_step(
            stored(cluster), stored(volume), [](NodeId node) { return node == kChunkd; });
        return next ? shown(next->change) : "nothing";
    };
    CHECK(step({RepairSpeed{1}.save()}, {RepairSpeed{2}.save()}) == "7|0||0|1");
    CHECK(step({RepairSpeed{1}.save()}, {RepairSpeed{1}.save()}) == "nothing");
    CHECK(step({}, {Setting{"trash_days", 3}.save()}) == "erase 21|0|trash_days|0|3");
    CHECK(step({RemovedChunkd{NodeId{6}}.save(), RemovedChunkd{kChunkd}.save()}, {}) == "3|7||0|0");
    CHECK(step({Format{1}.save()}, {Format{2}.save()}) == "nothing");
    CHECK(step({LongestNodeLease{1}.save(), WriteFence::save()}, {Format{2}.save()}) == "nothing");
}

TEST_CASE("records: random values are loaded as they were saved") {
    for (uint64_t seed = 1; seed <= 100; ++seed) {
        CAPTURE(seed);
        Prng prng(seed);
        const auto any = [&prng] { return any_number(prng); };
        const Rollback rollback{any(),
                                Stage::failed,
                                any(),
                                InodeId{any()},
                                any(),
                                any(),
                                Rollback::Counts{any(), any()},
                                mangled("no space", prng)};
        CHECK(Rollback::load(stored({rollback.save()})) == rollback);

        const Nanos units[] = {kSecond, kMinute, kHour, kDay};
        const SnapshotSchedule schedule{InodeId{any() | 1},
                                        static_cast<Nanos>(prng.between(1, 365)) * units[seed % 4],
                                        prng.between(1, SnapshotSchedule::kKeepMax),
                                        any() >> 12};
        CHECK(SnapshotSchedule::load_all(stored({schedule.save()})).at(0) == schedule);

        std::set<FileVersion> left{{UINT64_MAX, InodeId{UINT64_MAX}}};
        while (left.size() < 2 * seed) left.insert({prng.below(3) * 77, InodeId{any()}});
        while (!left.empty()) {
            const RecordChange page = FilePage(1, left).save();
            REQUIRE(op_of(page).word.size() <= FilePage::kBytesMax);
            const std::vector<FileVersion> files = FilePage::load_all(stored({page})).at(0).files();
            REQUIRE(!files.empty());
            for (const FileVersion& file : files) REQUIRE(left.erase(file) == 1);
        }
    }
}

TEST_CASE("records: a malformed row yields no invalid value, and can be erased") {
    for (uint64_t seed = 1; seed <= 500; ++seed) {
        CAPTURE(seed);
        Prng prng(seed);
        const RecordChange page = raw_row(12, 0, "files " + mangled("10 a s1f 9", prng));
        const RecordChange note = raw_row(18, 8, mangled("lost 12", prng), 3);
        const uint64_t amount = any_number(prng);
        const Records records =
            stored({page,
                    note,
                    raw_row(15, 4, mangled(op_of(web_volume(3).save()).word, prng)),
                    raw_row(21, 0, "node_timeout", amount),
                    raw_row(22, 0, mangled(R"({"state":"done","id":1})", prng), amount),
                    raw_row(22, 9, mangled("10m", prng), amount)});

        const FilePage loaded_page = FilePage::load_all(records).at(0);
        CHECK(std::ssize(loaded_page.files()) <= std::ranges::count(op_of(page).word, ' '));
        CHECK(shown(loaded_page.erase()) == "erase " + shown(page));
        const WriterNote loaded_note = WriterNote::load_all(records).at(0);
        CHECK(shown(loaded_note.erasure) == "erase " + shown(note));
        if (loaded_note.lost_inodes)
            CHECK(LostChanges::load(records, kSession, *loaded_note.lost_inodes));
        for (const MapVersion& one : MapVersion::load_all(records))
            CHECK(one.change.group <= kLastGroup);
        const uint64_t timeout = Setting::load(records, setting::kNodeTimeout).value().value;
        CHECK((timeout >= setting::kNodeTimeout.low && timeout <= setting::kNodeTimeout.high));
        CHECK(Rollback::load(records).serial == amount);
        for (const SnapshotSchedule& one : SnapshotSchedule::load_all(records))
            CHECK((one.every > 0 && one.keep > 0));
    }
}

}  // namespace
}  // namespace lumeofs::metad::record
