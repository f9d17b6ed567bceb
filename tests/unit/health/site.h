// SPDX-License-Identifier: Apache-2.0
// A simulated cluster with the queries that an operator would make. single-thread.
#pragma once

#include <doctest/doctest.h>

#include "common/base/words.h"
#include "metad/replica.h"
#include "tests/support/world/cluster.h"
#include "tests/unit/client/fixture.h"

namespace lumeofs::client_test {

struct Site : Cluster {
    Site(size_t metad_count, size_t chunkd_count, size_t volumes = 0, bool keys = false)
        : Cluster({metad_count, chunkd_count, 0, true, keys, volumes}, 1) {
        REQUIRE(eventually([&] { return status()["stable"].flag(); }));
    }

    ApiAnswer order(const ApiRequest& request) { return servers().order(request); }
    Json get(const std::string& path) { return order({"GET", path}).json; }
    Json status() { return get("/cluster/status"); }
    bool reports(std::string_view text) {
        return status()["problems"].compact().find(text) != std::string::npos;
    }
    bool may_stop(const std::string& node) { return get("/nodes/" + node)["safe_to_stop"].flag(); }

    void restart_chunkd(size_t i, std::function<void(chunkd::ChunkdConfig&)> configure) {
        kill_chunkd(i);
        servers().chunkd(i).configure = std::move(configure);
        start_chunkd(i);
    }

    std::unique_ptr<TestClient> mount(const std::string& volume = "") {
        ClientOptions options;
        options.volume = volume;
        auto mounted = std::make_unique<TestClient>(*this, last_client, options);
        const auto started = std::make_shared<bool>(false);
        mounted->vfs->start([started](const Status& result) { *started = result.is_ok(); });
        REQUIRE(run_until([&] { return *started; }, kMinute));
        return mounted;
    }
};

}  // namespace lumeofs::client_test
