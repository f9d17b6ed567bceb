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

}  // namespace
}  // namespace lumeofs::cli
