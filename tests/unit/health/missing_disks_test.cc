// SPDX-License-Identifier: Apache-2.0
// The status of chunks whose disks are not mounted on any of their servers.
#include "tests/unit/health/site.h"

namespace lumeofs::client_test {
namespace {

TEST_CASE("chunks that wait for missing disks are reported as missing, and not as lost") {
    Site site(1, 3);
    for (size_t i = 0; i < 3; ++i) {
        REQUIRE(site.servers().chunkd(i).disk->make_dirs("/second").is_ok());
        site.restart_chunkd(i, [](auto& config) { config.data_dirs = {"/data", "/second"}; });
    }
    site.run_for(10 * kSecond);
    const auto mount = site.mount();
    const InodeId ino = mount->written("file", pattern(1, 9'000));
    for (size_t i = 0; i < 3; ++i) {
        sim::Process& server = site.servers().chunkd(i);
        bool is_on_first = false;
        for (const auto& replica : server.chunkd->store()->list({}, 100)) {
            if (replica.chunk.value == site.chunks(ino).at(0).chunk)
                is_on_first = replica.disk == 0;
        }
        site.kill_chunkd(i);
        server.disk->lose_tree(is_on_first ? "/data" : "/second");
    }
    for (size_t i = 0; i < 3; ++i) site.start_chunkd(i);
    site.run_for(kMinute);
    CHECK(site.reports("CHUNKS_MISSING"));
    CHECK_FALSE(site.reports("CHUNKS_LOST"));
    CHECK_FALSE(site.status()["can_read"].flag());
}

}  // namespace
}  // namespace lumeofs::client_test
