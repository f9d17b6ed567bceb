// SPDX-License-Identifier: Apache-2.0
// Charts, events and the figures for capacity planning, across failures.
#include "metad/admin/history/journal.h"
#include "tests/unit/health/site.h"

namespace lumeofs::client_test {
namespace {

// Null if the daemon has no such metric.
Json first_metric(const Json& metrics, const std::string& name) {
    for (const Json& one : metrics["items"].items()) {
        if (one["name"].text() == "lumeofs_" + name) return one["value"];
    }
    return {};
}

}  // namespace

TEST_CASE("history: charts and events survive a restart of the cluster without its leader") {
    Site site(3, 3);
    site.mount()->written("file", pattern(1, 100'000));
    CHECK(site.order({"PUT", "/cluster/config/trash_days", {{"value", 3}}}).is_ok());
    CHECK(!site.order({"PUT", "/cluster/config/trash_days", {{"value", "thre"}}}).is_ok());
    site.run_for(30 * kSecond);
    const Json point = site.get("/stats/series")["items"].items().back();
    CHECK(point["stored_bytes"].number() == 100'000);
    CHECK(point["usable_free_bytes"].number() > 0);
    site.run_for(7 * kSecond);
    const auto check_at = [&](size_t metad) {
        const Json year = site.admin({"GET", "/stats/series", {{"span", "365d"}}}, metad).json;
        CHECK(year["items"].items().at(0)["stored_bytes"].number() == 100'000);
        const Json hour = site.admin({"GET", "/stats/series"}, metad).json;
        CHECK(hour.compact().find(point.compact()) != std::string::npos);
        const auto commands =
            site.admin({"GET", "/events", {{"kind", "commands"}}}, metad).json["items"].items();
        REQUIRE(commands.size() == 1);
        CHECK(commands[0]["text"].text().starts_with("set trash_days to 3, by "));
    };
    const size_t old_leader = site.leader(), other = (old_leader + 1) % 3;
    site.kill_metads();
    site.start_metad(other);
    site.run_for(2 * kSecond);
    check_at(other);

    site.servers().metad(old_leader).disk->lose_tree("/data/history");
    site.start_metad(old_leader);
    site.run_for(15 * kSecond);
    site.kill_metad(other);
    check_at(old_leader);
}

TEST_CASE("history: a journal stays bounded, and damage costs only the damaged lines") {
    for (uint64_t seed = 0; seed < 50; ++seed) {
        CAPTURE(seed);
        Prng random(seed);
        sim::SimDisk disk;
        Nanos now = 1'000;
        for (int start = 0; start < 6; ++start) {
            metad::Journal journal("j", 10);
            journal.open(disk, "/h", now);
            size_t recent = 0;
            for (const auto& [line, arrival] : journal.lines()) {
                CHECK(line.text == std::to_string(line.at));
                recent += line.at > now - 10 ? 1 : 0;
            }
            CHECK(recent >= (start == 0 ? 0 : 8));  // a damaged newline joins two lines
            disk.inject({sim::DiskOp::write, "", Errc::nospc, random.below(5), 3});
            for (uint64_t left = 10 + random.below(15); left > 0; --left) {
                ++now;
                journal.add({now, std::to_string(now)}, now);
                ignore(journal.flush(), "the disk is full for a while");
            }
            CHECK(disk.size_of("/h/j") + disk.size_of("/h/j.old") <= 22 * 27);
            disk.flip_bit(
                "/h/j", random.below(disk.size_of("/h/j")), static_cast<int>(random.below(8)));
        }
    }
}

TEST_CASE("history: the leader's metrics give space, user quotas and client load in bytes") {
    Site site(1, 3);
    CHECK(site.order({"PUT", "/owner-quotas", {{"uid", 7}, {"limit_bytes", "1M"}}}).is_ok());
    const auto client = site.mount();
    client->written("file", pattern(1, 100'000));
    site.run_for(10 * kSecond);
    const Json metrics = site.get("/metrics");
    CHECK(first_metric(metrics, "stored_bytes").number() == 100'000);
    CHECK(first_metric(metrics, "client_written_bytes_total").number() == 100'000);
    CHECK(first_metric(metrics, "owner_quota_limit_bytes").number() == 1 << 20);
    CHECK(first_metric(metrics, "raw_capacity_bytes").number() == 3 * (uint64_t{64} << 30));
    CHECK(first_metric(metrics, "free_bytes").number() ==
          site.status()["capacity"]["usable_free_bytes"].number());
}

TEST_CASE("history: the time of the last scrub survives a restart") {
    Site site(1, 3);
    const auto scrubbed_at = [&site] {
        site.run_for(10 * kSecond);
        return site.get("/stats/disks")["items"].items().at(0)["scrubbed_at"].text();
    };
    CHECK(scrubbed_at().empty());
    site.restart_chunkd(0, [](chunkd::ChunkdConfig& config) {
        config.settings.set(setting::kScrubRate, 10);
        config.scrub_pause = kMinute;
    });
    const std::string first = scrubbed_at();
    CHECK(!first.empty());
    site.restart_chunkd(
        0, [](chunkd::ChunkdConfig& config) { config.settings.set(setting::kScrubRate, 0); });
    CHECK(scrubbed_at() == first);
}

}  // namespace lumeofs::client_test
