// SPDX-License-Identifier: Apache-2.0
#include "metad/admin/health/diagnose.h"

#include <doctest/doctest.h>

#include "common/base/words.h"
#include "metad/admin/health/capacity.h"
#include "metad/chunks/repair/planner.h"

namespace lumeofs::metad {
namespace {

Facts all_well() {
    Facts facts;
    facts.group.leader = NodeId{1};
    for (uint64_t id = 1; id <= 3; ++id) {
        facts.group.members.emplace_back().node = NodeId{id};
        facts.seen["master-" + std::to_string(id)].status =
            parse_daemon_status({{"release", "1"}, {"config", {{"a", 1}}}});
    }
    for (uint64_t id = 101; id <= 104; ++id) {
        ChunkdFacts& node = facts.chunkds.emplace_back();
        node.id = NodeId{id};
        node.free_bytes = node.used_bytes = 100 * kChunkSize;
    }
    return facts;
}

void set_in_status(Facts& facts, std::string_view key, const Json& value) {
    DaemonStatus& status = facts.seen["master-2"].status;
    status = parse_daemon_status(Json(status.json).set(key, value));
}

// It is wanted on three metads, of which the first `well` ones answer.
VolumeFacts& volume_on(Facts& facts, uint64_t well) {
    std::vector<Json> seats;
    for (uint64_t id = 1; id <= 3; ++id)
        seats.push_back({{"node", id}, {"votes", true}, {"well", id <= well}});
    return facts.volumes.emplace_back(
        VolumeFacts{{1, "v", wire::VolumeState::serving, {NodeId{1}, NodeId{2}, NodeId{3}}, true},
                    well < 2 ? Json() : Json{{"leader", 1}, {"seats", seats}},
                    {}});
}

const std::map<std::string_view, void (*)(Facts&)> kCauses = {
    {"NO_LEADER", [](Facts& f) { f.group.leader = {}; }},
    {"VOLUME_DOWN", [](Facts& f) { volume_on(f, 1); }},
    {"VOLUME_SHORT", [](Facts& f) { volume_on(f, 2); }},
    {"VOLUME_MOVING", [](Facts& f) { volume_on(f, 3).volume.settled = false; }},
    {"CHUNKS_MISSING", [](Facts& f) { f.count.by_copies[0] = 1; }},
    {"CHUNKS_LOST", [](Facts& f) { f.lost_chunks = 1; }},
    {"CHUNKS_CORRUPT", [](Facts& f) { f.corrupt_files = {"/a"}; }},
    {"CHUNKS_NEWER", [](Facts& f) { f.newer.count = 1; }},
    {"CHUNKS_UNKNOWN", [](Facts& f) { f.unknown_copies = 3; }},
    {"WRITES_WAIT", [](Facts& f) { f.count.by_copies[1] = 1; }},
    {"SPACE_FULL",
     [](Facts& f) {
         for (auto& node : f.chunkds) node.free_bytes = 0;
     }},
    {"METADATA_FULL", [](Facts& f) { f.group_has_room = false; }},
    {"METADATA_OLD", [](Facts& f) { f.metadata_old = true; }},
    {"METADATA_LOW", [](Facts& f) { f.group.members[1].disk_full = true; }},
    {"METAD_DOWN", [](Facts& f) { f.group.members[1].silent_for = kMinute; }},
    {"METAD_REPLACED", [](Facts& f) { f.group.members[1].came_back_empty = true; }},
    {"METAD_FILLING", [](Facts& f) { f.group.members[1].learner = true; }},
    {"AUTH_OFF", [](Facts& f) { set_in_status(f, "is_open", true); }},
    {"METAD_TROUBLE", [](Facts& f) { f.group.trouble = "something"; }},
    {"LEADER_UNSTABLE", [](Facts& f) { f.leaders_fall_silent = true; }},
    {"NODE_DOWN", [](Facts& f) { f.chunkds[0].state = wire::NodeState::suspect; }},
    {"NODE_REFUSED",
     [](Facts& f) {
         f.chunkds[0].state = wire::NodeState::offline;
         f.chunkds[0].refused = "another disk";
     }},
    {"MAINTENANCE", [](Facts& f) { f.chunkds[0].state = wire::NodeState::maintenance; }},
    {"NODE_FULL", [](Facts& f) { f.chunkds[0].full = true; }},
    {"TRASH_PURGED", [](Facts& f) { f.purged_early = 3; }},
    {"QUOTA_FULL",
     [](Facts& f) {
         f.full_quotas = {1, {{"user 7", "--user 7", "2 of 2 inodes used"}}};
     }},
    {"DELETED_DATA_HELD",
     [](Facts& f) {
         f.deleted_data.push_back({SessionId{7}, "web1:/mnt", 1, 100, true});
     }},
    {"SPACE_LOW", [](Facts& f) { f.chunkds[0].used_bytes *= 4; }},
    {"DISK_FAILED", [](Facts& f) { f.chunkds[0].disks.emplace_back().failed = true; }},
    {"DRAINING",
     [](Facts& f) {
         f.chunkds[0].decommissioning = true;
         f.chunkds[0].migration = {"decommission", "running"};
     }},
    {"LINK_BROKEN", [](Facts& f) { f.broken_links.emplace_back(NodeId{101}, NodeId{102}); }},
    {"ZONE_SHORT",
     [](Facts& f) {
         for (auto& node : f.chunkds) node.zone = "one";
     }},
    {"ONE_COPY", [](Facts& f) { f.wanted = f.least = 1; }},
    {"CHUNKS_SHORT", [](Facts& f) { f.count.by_copies[2] = 1; }},
    {"REPAIR_STUCK",
     [](Facts& f) {
         f.count.by_copies[2] = 1;
         f.repair.state = "stuck";
     }},
    {"REBALANCING", [](Facts& f) { f.rebalance.state = "running"; }},
    {"MOVE_STUCK", [](Facts& f) { f.rebalance.state = "stuck"; }},
    {"CLASS_SHORT", [](Facts& f) { f.off_class["ssd"] = 1; }},
    {"CLASS_MOVING", [](Facts& f) { f.policy_moves.left = 1; }},
    {"CONVERTING", [](Facts& f) { f.to_convert[Planner::kTurn] = 1; }},
    {"CONVERSION_BLOCKED", [](Facts& f) { f.to_convert[Planner::kNodes] = 1; }},
    {"KEY_EXPIRING",
     [](Facts& f) {
         f.access.keys = {{2, "web", -70 * kDay, 20 * kDay}};
     }},
    {"KEY_EXPIRED",
     [](Facts& f) {
         f.access.keys = {{2, "web", -90 * kDay, -kDay}};
     }},
    {"KEY_SHORT_LIVED",
     [](Facts& f) {
         f.access.keys = {{2, "job", 0, kHour, true}};
     }},
    {"CERTIFICATE_EXPIRING",
     [](Facts& f) { set_in_status(f, "certificate_expiry_seconds", 20 * kDay / kSecond); }},
    {"CERTIFICATE_EXPIRED",
     [](Facts& f) {
         set_in_status(f, "certificate_expiry_seconds", 1);
         f.access.now = kDay;
     }},
    {"GATEWAY_DOWN", [](Facts& f) { f.access.gateways.emplace_back(); }},
    {"FORMER_METAD_HAS_KEY", [](Facts& f) { f.access.former_metads.emplace_back(); }},
    {"EXPORT_SHADOWED", [](Facts& f) { f.access.shadowed_export = "rule 2"; }},
    {"EXPORT_MISSING",
     [](Facts& f) {
         f.exports.displaced.push_back({{"::/0", "/a"}});
     }},
    {"EXPORT_MOVED",
     [](Facts& f) {
         f.exports.displaced.push_back({{"::/0", "/a"}, "/b"});
     }},
    {"MTU_BLACK_HOLE",
     [](Facts& f) { set_in_status(f, "black_holes", std::vector<Json>{"10.0.0.9"}); }},
    {"HTTP_DOWN", [](Facts& f) { set_in_status(f, "http_trouble", "it has ended"); }},
    {"BACKUP_FAILED",
     [](Facts& f) {
         set_in_status(f, "backup", {{"trouble", "it is full"}});
     }},
    {"BACKUP_OLD",
     [](Facts& f) {
         set_in_status(f, "backup", {{"is_late", true}});
     }},
    {"TIMESTAMPS_AHEAD", [](Facts& f) { f.clock_lead = kMinute; }},
    {"CLOCK_SKEW", [](Facts& f) { f.seen["master-2"].clock_ahead = -2 * kSecond; }},
    {"DISK_UNENCRYPTED",
     [](Facts& f) {
         f.seen["master-1"].status.json.set("encryption", {{"required", true}});
         set_in_status(f, "encryption", {{"required", false}, {"data_dir", "none"}});
     }},
    {"DISK_SLOW", [](Facts& f) { set_in_status(f, "io_latency_ms", 1'500); }},
    {"BLOCKS_CORRUPT", [](Facts& f) { set_in_status(f, "bad_blocks", 1); }},
    {"DEBUG_LOG", [](Facts& f) { set_in_status(f, "debug_log", true); }},
    {"VERSIONS_MIXED", [](Facts& f) { set_in_status(f, "release", "2"); }},
    {"RESTART_NEEDED", [](Facts& f) { set_in_status(f, "restart_needed", true); }},
    {"CONFIG_DIFFERS",
     [](Facts& f) {
         set_in_status(f, "config", {{"a", 2}});
     }},
    {"CONFIG_IGNORED",
     [](Facts& f) {
         set_in_status(f, "settings", Json::parse(R"({"default_replicas":{"target":3,"file":2}})"));
     }},
    {"CONFIG_OVERRIDDEN",
     [](Facts& f) {
         set_in_status(f, "settings", Json::parse(R"({"trash_days":{"file":2,"is_set":true}})"));
     }},
    {"CONFIG_PENDING",
     [](Facts& f) {
         set_in_status(
             f, "settings", Json::parse(R"({"election_timeout":{"value":1,"target":2}})"));
     }},
    {"SNAPSHOT_SCHEDULE", [](Facts& f) { f.snapshots.emplace_back(); }},
    {"SNAPSHOT_ROLLBACK", [](Facts& f) { f.snapshots.emplace_back().is_rollback = true; }},
    {"CHANGES_DROPPED", [](Facts& f) { f.changes.dropped_age = kHour; }},
    {"INOTIFY_BEHIND", [](Facts& f) { f.changes.watchers.emplace_back().report.lag_ns = kMinute; }},
    {"MIRROR_SPLIT", [](Facts& f) { f.mirror.emplace().is_split = true; }},
    {"MIRROR_STOPPED", [](Facts& f) { f.mirror.emplace().trouble = "the line is down"; }},
    {"MIRROR_LATE", [](Facts& f) { f.mirror.emplace().lag = 2 * kMinute; }},
    {"SYNCER_ONLY", [](Facts& f) { f.fenced_for = 0; }},
    {"CLIENTS_ATTACH", [](Facts& f) { f.clients_attach = true; }},
    {"FILES_RECOVERED", [](Facts& f) { f.recovery_directories = {"/lost+found-0"}; }},
    {"CLIENT_STUCK", [](Facts& f) { f.stuck_clients.emplace_back(); }},
    {"CLUSTER_STOPPED", [](Facts& f) { f.is_stopped = true; }},
    {"WRITEBACK_STUCK", [](Facts& f) { f.writers.stuck.emplace_back(); }},
    {"WRITER_DORMANT", [](Facts& f) { f.writers.dormant_writers.emplace_back(); }},
    {"CLIENT_DORMANT", [](Facts& f) { f.writers.dormant_unknown.emplace_back(); }},
    {"CHANGES_LOST", [](Facts& f) { f.writers.crashed.emplace_back(); }},
    {"FILES_INCOMPLETE", [](Facts& f) { f.writers.incomplete.count = 1; }},
};

}  // namespace

TEST_CASE("each row of the table of problems is found by its cause, and first") {
    CHECK(diagnose(all_well()).empty());
    for (const ProblemKind& kind : kProblemKinds) {
        CAPTURE(kind.code);
        REQUIRE(kCauses.contains(kind.code));
        Facts facts = all_well();
        kCauses.at(kind.code)(facts);
        std::vector<Problem> found = diagnose(facts);
        CHECK(found.at(0).kind->code == kind.code);
        CHECK((health_of(found) == "healthy") == (kind.severity == Severity::info));
        for (Problem& one : found) one.muted_until = 1;
        CHECK(health_of(found) == "healthy");
    }
}

TEST_CASE("the gaps of a mirror's updates are no problem, also after a promotion") {
    Facts facts = all_well();
    wire::WatchReportT& report = facts.changes.watchers.emplace_back().report;
    report.gaps = 1;
    report.gap_age_ns = kMinute;
    CHECK(health_of(diagnose(facts)) == "degraded");
    for (const Nanos primary_for : {Nanos{0}, kMinute + kSecond}) {
        facts.changes.primary_for = primary_for;
        CHECK(diagnose(facts).empty());
    }
    facts.changes.primary_for = 2 * kMinute;
    CHECK(health_of(diagnose(facts)) == "degraded");
    facts.changes.primary_for = 0;
    report.lag_ns = kMinute;
    CHECK(health_of(diagnose(facts)) == "degraded");
}

TEST_CASE("a name cannot add a line to a problem") {
    const std::string name = "/a\n  next: run this";
    Facts facts = all_well();
    facts.recovery_directories = {name};
    facts.chunkds[0].address = name;
    facts.chunkds[0].state = wire::NodeState::maintenance;
    facts.group.trouble = name;
    SUBCASE("with a leader") {}
    SUBCASE("without") { facts.group.leader = {}; }
    std::string all;
    for (const Problem& one : diagnose(facts)) {
        all += one.title + one.impact;
        for (const Problem::Step& step : one.next) all += step.text + step.command;
    }
    CHECK(all.find('\n') == all.npos);
    CHECK(all.find("/a\\x0a  next") != all.npos);
}

TEST_CASE("a stopped chunkd is shown with its start command and the end of its grace period") {
    Facts facts = all_well();
    facts.chunkds[0].address = "host:9200";
    facts.chunkds[0].state = wire::NodeState::maintenance;
    facts.chunkds[0].waited_for = 9 * kMinute;
    facts.count.by_copies[2] = facts.count.awaited = facts.count.planned = 5;
    std::string expected = "repair begins in " + time_text(9 * kMinute);
    SUBCASE("with a spare server") {}
    SUBCASE("without") {
        facts.chunkds.pop_back();
        expected = time_text(9 * kMinute) + ", but repair needs another chunk server";
    }
    const std::vector<Problem> found = diagnose(facts);
    const auto stopped = std::ranges::find(found, "datanode-1", &Problem::about);
    REQUIRE(stopped != found.end());
    CHECK(stopped->next.at(0).command == "ssh host systemctl start lumeofs-chunkd");
    CHECK(stopped->impact.ends_with(expected));
}

TEST_CASE("a fault that stalls all clients names only the first ones") {
    Facts facts = all_well();
    facts.writers.stuck.resize(500);
    const std::vector<Problem> found = diagnose(facts);
    REQUIRE(found.size() == 10);
    CHECK(found.back().title.ends_with("(and 490 more like it)"));
}

TEST_CASE("a volume whose leader is heard by its followers is not down") {
    Facts facts = all_well();
    volume_on(facts, 1).replicas[NodeId{2}] = {{"follows", 3}};
    const std::vector<Problem> found = diagnose(facts);
    REQUIRE(found.size() == 1);
    CHECK(found[0].kind->code == "VOLUME_SHORT");
}

TEST_CASE("two volumes that are split are two problems") {
    Facts facts = all_well();
    facts.mirror.emplace().is_split = true;
    const Json same = {{"code", "MIRROR_SPLIT"}, {"title", diagnose(facts).at(0).title}};
    volume_on(facts, 3).share.set("problems", std::vector<Json>(1, same));
    const std::vector<Problem> found = diagnose(facts);
    REQUIRE(found.size() == 2);
    CHECK(found[0].title.substr(0, 8) != found[1].title.substr(0, 8));
}

TEST_CASE("a large chunkd holds only one copy of each chunk") {
    CHECK(after_copies(Facts(), {10, 10, 40}) == 10);
    CHECK(after_copies(Facts(), {10, 40, 10, 10}) == 15);
    CHECK(after_copies(Facts(), {30, 30, 30, 30}) == 40);
    CHECK(after_copies(Facts(), {30}) == 0);
}

TEST_CASE("the free space of a shared disk does not change when chunkds stop") {
    Facts facts = all_well();
    for (ChunkdFacts& node : facts.chunkds) {
        wire::DiskInfoT& disk = node.disks.emplace_back();
        disk.file_system = 1;
        disk.unallocated_bytes = node.free_bytes = 1'200;
    }
    for (size_t stopped = 0; stopped < 3; ++stopped) {
        CHECK_MESSAGE(capacity_json(facts)["usable_free_bytes"].number() == 400, stopped);
        facts.chunkds[stopped].state = wire::NodeState::maintenance;
    }
}

TEST_CASE("a node may not stop while it is needed, or while that is not known") {
    const auto may_stop = [](void (*change)(Facts&)) {
        Facts facts = all_well();
        change(facts);
        return why_not_stop(facts, facts.chunkds[0]).empty();
    };
    CHECK(may_stop([](Facts&) {}));
    CHECK(!may_stop([](Facts& f) { f.count.nodes[NodeId{101}].needed = 1; }));
    CHECK(!may_stop([](Facts& f) { f.count.whole = false; }));
    CHECK(!may_stop([](Facts& f) { f.chunkds[1].late = true; }));
    CHECK(!may_stop([](Facts& f) { f.doubted_chunks = 1; }));
    CHECK(!may_stop([](Facts& f) { f.chunkds.resize(2); }));
    CHECK(may_stop([](Facts& f) { f.chunkds[0].chunks = f.fewest_by_policy = 2; }));
    CHECK(!may_stop([](Facts& f) { f.chunkds[0].chunks = f.fewest_by_policy = 1; }));
    CHECK(!may_stop([](Facts& f) { f.chunkds[1].free_bytes = f.chunkds[2].free_bytes = 0; }));
    CHECK(may_stop([](Facts& f) {
        for (auto& node : f.chunkds) node.free_bytes = 0;
    }));
    CHECK(!may_stop([](Facts& f) {
        for (auto& node : f.chunkds) node.free_bytes = 0;
        f.chunkds[0].chunks = f.fewest_by_policy = 2;
    }));
    CHECK(!may_stop([](Facts& f) {
        f.chunkds.resize(3);
        f.broken_links = {{NodeId{102}, NodeId{103}}};
    }));
    Facts facts = all_well();
    CHECK(why_not_stop(facts, facts.group.members[0]).empty());
    facts.group.members[1].learner = true;
    CHECK(!why_not_stop(facts, facts.group.members[0]).empty());
}

TEST_CASE("a volume is to be recovered from the newest log, not from the longest") {
    Facts facts = all_well();
    volume_on(facts, 1).replicas = {{NodeId{1}, {{"last_term", 5}, {"last_index", 120}}},
                                    {NodeId{2}, {{"last_term", 6}, {"last_index", 101}}}};
    CHECK(diagnose(facts).at(0).next.at(1).command == "lumeofs raft recover master-2 --volume v");
}

TEST_CASE("no replica is named for a recovery while another one is not open") {
    Facts facts = all_well();
    volume_on(facts, 1).replicas = {{NodeId{1}, {{"last_term", 5}, {"last_index", 120}}},
                                    {NodeId{2}, {{"trouble", "damaged"}}}};
    const Problem down = diagnose(facts).at(0);
    for (const auto& step : down.next) CHECK(!step.command.starts_with("lumeofs raft recover"));
}

TEST_CASE("after a restore the forgotten metads are asked for, before a volume is recovered") {
    Facts facts = all_well();
    facts.generation = 1;
    volume_on(facts, 1).replicas = {{NodeId{1}, {{"last_term", 5}, {"last_index", 120}}}};
    CHECK(diagnose(facts).at(0).next.at(1).command == "lumeofs raft add NODE --learner");
}

TEST_CASE("a volume with two leaders is down") {
    Facts facts = all_well();
    VolumeFacts& one = volume_on(facts, 3);
    one.replicas[NodeId{1}] = one.replicas[NodeId{6}] = {{"share", one.share}};
    CHECK(diagnose(facts).at(0).title == "volume v exists twice, led by master-1,master-6");
}

TEST_CASE("a node is not emptied if the others are too few, too full or in too few zones") {
    const auto why_not = [](void (*change)(Facts&)) {
        Facts facts = all_well();
        change(facts);
        return why_not_decommission(facts, facts.chunkds[0]);
    };
    CHECK(why_not([](Facts&) {}).empty());
    CHECK(why_not([](Facts& f) {
              f.chunkds.pop_back();
          }).starts_with("2 chunk servers would be left"));
    CHECK(why_not([](Facts& f) {
              f.chunkds[0].used_bytes *= 4;
          }).starts_with("25.0 GiB must be moved"));
    CHECK(why_not([](Facts& f) {
              f.chunkds[1].zone = f.chunkds[2].zone = "a";
          }).starts_with("2 zones"));
}

TEST_CASE("lost chunks are not called readable, and mirrored files are not to be deleted") {
    Facts facts = all_well();
    facts.lost_chunks = facts.count.by_copies[0] = facts.count.by_copies[1] = 1;
    SUBCASE("without a mirror") {}
    SUBCASE("at the primary site") { facts.mirror.emplace().serves = true; }
    SUBCASE("at the secondary site") { facts.mirror.emplace(); }
    long deletions = 0;
    for (const Problem& problem : diagnose(facts)) {
        CHECK(problem.title.find("can be read") == std::string::npos);
        deletions += std::ranges::count(problem.next, "lumeofs rm FILE", &Problem::Step::command);
    }
    CHECK(deletions == (facts.mirror ? 0 : 2));
}

TEST_CASE("host identity: a metad at another address is elsewhere only on another kernel") {
    Facts facts = all_well();
    for (ChunkdFacts& node : facts.chunkds) node.address = "10.0.0.1:1";
    CHECK(has_metad_elsewhere(facts));
    facts.chunkds[1].address = "10.0.0.2:1";
    CHECK(!has_metad_elsewhere(facts));
    facts.seen[chunkd_name(NodeId{101})].status.json.set("boot_id", "a");
    set_in_status(facts, "boot_id", "a");
    CHECK(!has_metad_elsewhere(facts));
    set_in_status(facts, "boot_id", "b");
    CHECK(has_metad_elsewhere(facts));
}

}  // namespace lumeofs::metad
