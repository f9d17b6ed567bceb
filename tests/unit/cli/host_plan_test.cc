// SPDX-License-Identifier: Apache-2.0
// `lumeofs host retire` takes nothing from other hosts.
#include "cli/ops/host_plan.h"

#include <doctest/doctest.h>

namespace lumeofs::cli {
namespace {

TEST_CASE("host plan: only the keys of that host are revoked") {
    ClusterInventory cluster;
    cluster.members.push_back({{"id", "master-1"}, {"address", "a:1"}, {"role", "leader"}});
    CHECK(plan_host_retirement(cluster, {"a"}, {}).code() == Errc::conflict);
    cluster.members.push_back({{"id", "master-10"}, {"address", "b:1"}, {"role", "voter"}});
    for (const char* name : {"mounts-of-master-1", "mounts-of-master-10", "web"})
        cluster.tokens.push_back(
            {{"id", cluster.tokens.size()}, {"name", name}, {"state", "valid"}});
    cluster.sessions.push_back({{"address", "a:7"}, {"key", "web"}});
    const auto revoked = [&cluster](const char* host, const std::set<std::string>& named) {
        const Result<HostPlan> plan = plan_host_retirement(cluster, {host}, named);
        std::string ids = plan ? "" : "refused";
        for (const Json& token : plan ? plan->tokens : std::vector<Json>())
            ids += token["id"].text();
        return ids;
    };
    CHECK(revoked("a", {}) == "0");
    CHECK(revoked("a", {"web"}) == "02");
    cluster.tokens.push_back({{"id", 3}, {"name", "datanode-1"}, {"state", "removed"}});
    CHECK(revoked("a", {"datanode-1"}) == "03");
    CHECK(revoked("a", {"wbe"}) == "refused");
    CHECK(revoked("b", {"web"}) == "refused");
    cluster.former_metads.push_back({{"id", "master-1"}, {"host", "lost"}, {"generation", 1}});
    CHECK(revoked("lost", {}) == "");
    cluster.sessions.push_back({{"address", "b:7"}, {"key", "mounts-of-master-1"}});
    CHECK(revoked("a", {}) == "");
    cluster.tokens[2].set("role", "admin");
    CHECK(revoked("a", {}) == "refused");
}

TEST_CASE("host plan: a stolen host loses its keys, and the idle keys of others are listed") {
    ClusterInventory cluster;
    cluster.members.push_back({{"id", "master-1"}, {"address", "a:1"}, {"role", "leader"}});
    cluster.members.push_back({{"id", "master-2"}, {"address", "b:1"}, {"role", "voter"}});
    const auto add_key = [&cluster](const char* name, const char* role, const std::string& hosts) {
        const size_t id = cluster.tokens.size() + 1;
        cluster.tokens.push_back({{"id", id}, {"name", name}, {"role", role}, {"state", "valid"}});
        for (const char host : hosts) {
            cluster.sessions.push_back({{"id", cluster.sessions.size()},
                                        {"address", host + std::string(":7")},
                                        {"key", name},
                                        {"key_id", id},
                                        {"state", "live"}});
        }
    };
    add_key("own", "admin", "");
    add_key("only-there", "client", "a");
    add_key("shared", "client", "ac");
    add_key("mounts-of-master-2", "client", "");
    add_key("laptop", "client", "");
    add_key("backup", "s3", "c");
    add_key("prometheus", "metrics", "");
    cluster.gateways.push_back({{"host", "n1"}, {"url", "https://a:9400"}});
    cluster.gateways.push_back({{"host", "n2"}, {"url", "https://aa:9400"}});
    CHECK(plan_host_retirement(cluster, {"a"}, {})->tokens.empty());
    const HostPlan plan = *plan_host_retirement(cluster, {"a"}, {}, true);
    REQUIRE(plan.tokens.size() == 1);
    CHECK(plan.tokens[0]["name"].text() == "only-there");
    CHECK(plan.kept_keys == std::set<std::string>{"shared"});
    CHECK(plan.gateways.size() == 1);
    CHECK(describe_idle_keys(cluster, plan, 1) ==
          std::vector<std::string>{"S3 credentials: backup",
                                   "client keys without a running mount: laptop",
                                   "metrics keys: prometheus"});
}

}  // namespace
}  // namespace lumeofs::cli
