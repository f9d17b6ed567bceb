// SPDX-License-Identifier: Apache-2.0
// A leader of very many chunks serves at once: nothing that it does grows with their number.
#include <ctime>

#include "tests/unit/metad/service/metad_box.h"

namespace lumeofs::metad {
namespace {

double cpu_seconds() { return static_cast<double>(std::clock()) / CLOCKS_PER_SEC; }

// From the election to the first answers of a client and of the chunkds, one of which is away; and
// what 20 `lumeofs status` take then before anybody else gets a turn.
void elect(uint32_t chunks, double limit) {
    MetadBox box;
    std::vector<std::unique_ptr<BoxChunkd>> nodes;
    for (uint64_t id : {11, 12, 13}) nodes.push_back(std::make_unique<BoxChunkd>(box, id));
    BoxClient client(box, 1);
    box.fs.as = client.id;
    constexpr uint32_t kStep = 50'000;
    for (uint32_t done = 0; done < chunks; done += kStep) {
        box.fs.big_file(kRoot, "f" + std::to_string(done), uint64_t{kStep} * kChunkSize);
        box.fs.log.clear();
    }
    nodes.pop_back();
    const double before = cpu_seconds();
    box.consensus.lead();
    client.dial();
    REQUIRE(client.session(wire::AttachT()).errc == 0);
    for (auto& node : nodes) CHECK(node->beat().lease_ns != 0);
    REQUIRE(client.open(box.fs.lookup(kRoot, "f0").attr->ino, false).errc == 0);
    const double seconds = cpu_seconds() - before;
    MESSAGE(chunks << " chunks: " << seconds * 1000 << " ms");
    CHECK(seconds < limit);
    for (int i = 0; i < 5; ++i) {
        for (auto& node : nodes) node->beat();
        box.run(kSecond);
    }
    double longest = 0;
    std::vector<std::optional<ApiAnswer>> answers(20);
    const auto counted = [&] {
        return answers.back() && answers.back()->json["data"]["short"].number() == chunks;
    };
    for (int i = 0; i < 20'000 && !counted(); ++i) {
        const double task = cpu_seconds();
        if (i % 500 == 0) {
            for (auto& node : nodes) node->beat();
            for (auto& answer : answers) box.ask_admin({"GET", "/cluster/status"}, &answer);
        }
        box.run(kMillisecond);
        longest = std::max(longest, cpu_seconds() - task);
    }
    MESSAGE("longest turn under 20 status: " << longest * 1000 << " ms");
    CHECK(longest < 0.05);
    REQUIRE(counted());
    CHECK(answers[0]->json["problems"].items().at(0)["code"].text() == "NODE_DOWN");
}

}  // namespace

TEST_CASE("a new leader of 300,000 chunks serves at once") { elect(300'000, 0.1); }

// Takes half a minute, most of it to make them: bin/unit_metad_service -ns -tc="*1,000,000*"
TEST_CASE("a new leader of 1,000,000 chunks serves at once" * doctest::skip()) {
    elect(1'000'000, 0.5);
}

}  // namespace lumeofs::metad
