// SPDX-License-Identifier: Apache-2.0
// Random trees on the real state machine: renames across borders, links, cuts with late clean-ups,
// the trash, snapshots anywhere, removed in any order and in pieces. Each snapshot must show what
// the live tree showed when it was taken (I18), and the invariants must hold (I19, I20, I22, I23).
#include "common/base/planted_bug.h"
#include "tests/unit/metad/namespace/random_trees.h"
#include "tests/unit/tier.h"

namespace lumeofs::metad {
namespace {

class HistoryModel : public RandomTrees {
public:
    HistoryModel(uint64_t seed, Nanos pace) : RandomTrees(seed), pace_(pace) {}

    // "": all is well.
    std::string run(int steps, int look_every) {
        for (int step = 1; step <= steps; ++step) {
            clock += pace_;
            change();
            log.clear();
            if (prng_.below(4) == 0) cleanup();
            if (step % look_every != 0) continue;
            if (std::string wrong = look(); !wrong.empty())
                return fmt::format("{}: {}", step, wrong);
        }
        while (!taken_.empty()) drop_one();
        clean_all();
        return sm->old_rows() != 0 ? "old rows are left" : look();
    }

private:
    std::string look() {
        for (const auto& [id, one] : taken_) {
            const std::string now = shown(id, one.root);
            if (now != one.text)
                return fmt::format("snapshot {} was\n{}\nand is\n{}", id, one.text, now);
        }
        const std::vector<std::string> broken = sm->check_invariants();
        return broken.empty() ? "" : broken.front();
    }

    const Nanos pace_;
};

TEST_CASE("history model: snapshots stay as they were taken, and leave nothing") {
    const char* more = std::getenv("LUMEO_MODEL_SEEDS");
    for (uint64_t seed = 0; seed < (more ? std::stoull(more) : short_or_long(10, 40)); ++seed) {
        CAPTURE(seed);
        REQUIRE(HistoryModel(seed, 20 * kSecond).run(400, 20) == "");
    }
}

TEST_CASE("history model: a week with a change every minute ends with empty history tables") {
    CHECK(HistoryModel(101, kMinute).run(7 * kDay / kMinute, 1'000) == "");
}

#if LUMEO_PLANTED_BUGS
TEST_CASE("history model: it catches what was planted") {
    for (const char* bug : {"ns.no_past_places",
                            "ns.one_place_of_links",
                            "ns.nothing_handed_on",
                            "ns.piece_dies_at_cleanup",
                            "ns.sums_stay_behind",
                            "ns.charge_stays",
                            "ns.restored_is_purged"}) {
        set_planted_bug(bug);
        uint64_t seed = 0;
        while (seed < 200 && HistoryModel(seed, 20 * kSecond).run(400, 20).empty()) ++seed;
        set_planted_bug(nullptr);
        MESSAGE(std::string(bug), " is caught by seed ", seed);
        CHECK(seed < 200);
    }
}
#endif

}  // namespace
}  // namespace lumeofs::metad
