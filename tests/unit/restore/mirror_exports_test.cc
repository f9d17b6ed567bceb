// SPDX-License-Identifier: Apache-2.0
// Each site has its own export rules, and those of the secondary follow mirrored renames.
#include "tests/unit/restore/site_pair.h"

namespace lumeofs::client_test {

TEST_CASE("mirror: an export rule of the secondary site follows a rename at the primary") {
    SitePair sites([](MirroredSite& follower) {
        follower.cluster.network.origins[follower.host.id] = "10.0.0.1:1";
        follower.cluster.network.origins[follower.user.id] = "10.0.0.2:1";
        follower.restart_metad();  // so that they connect from these addresses
    });
    REQUIRE(sites.a.user.mkdir(kRootInode, "proj").is_ok());
    sites.catch_up(sites.b);
    sites.b.order({"PUT", "/exports", {{"network", "10.0.0.0/8"}, {"squash", "none"}}});
    sites.b.order({"PUT", "/exports", {{"network", "192.168.0.0/16"}, {"path", "/proj"}}});
    REQUIRE(sites.a.user.rename(kRootInode, "proj", kRootInode, "old").is_ok());
    REQUIRE(sites.a.user.mkdir(kRootInode, "proj").is_ok());
    sites.catch_up(sites.b);
    CHECK(sites.b.reports("has followed its directory from /proj to /old"));
}

}  // namespace lumeofs::client_test
