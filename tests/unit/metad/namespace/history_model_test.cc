// SPDX-License-Identifier: Apache-2.0
// Random trees on the real state machine: renames across borders, links, cuts with late clean-ups,
// the trash, snapshots anywhere, removed in any order and in pieces. Each snapshot must show what
// the live tree showed when it was taken (I18), and the invariants must hold (I19, I20, I22, I23).
#include <map>

#include "common/base/inode_flags.h"
#include "common/base/prng.h"
#include "common/wire/footprint.h"
#include "tests/unit/metad/namespace/trees.h"

namespace lumeofs::metad {
namespace {

class HistoryModel : public Trees {
public:
    HistoryModel(uint64_t seed, Nanos pace) : prng_(seed), pace_(pace) {
        if (seed % 2 == 1) set(kRoot, kTrashName, "20m");
    }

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
    struct Taken {
        uint64_t root;
        std::string name, text;
    };
    template <typename T>
    const T& any(const std::vector<T>& list) {
        return list[prng_.below(list.size())];
    }
    std::string any_name() { return std::string(1, static_cast<char>('a' + prng_.below(4))); }
    // On a random way down from the root.
    uint64_t any_inode(bool directory) {
        uint64_t ino = kRoot;
        for (int tries = 0; tries < 8 && prng_.below(directory ? 5 : 50) != 0; ++tries) {
            const wire::MetaReplyT child = lookup(ino, any_name());
            if (child.attr && (!directory || S_ISDIR(child.attr->mode))) ino = child.attr->ino;
        }
        return ino;
    }

    void drop_one() {
        const auto one = std::next(taken_.begin(), static_cast<long>(prng_.below(taken_.size())));
        REQUIRE(drop(one->second.root, one->second.name).errc == 0);
        taken_.erase(one);
    }

    void change_file(uint64_t ino) {
        const uint64_t size = prng_.below(4) * prng_.below(8) * kChunkSize / 2;
        switch (prng_.below(7)) {
            case 0: write_inline(ino, prng_.below(4), any_name()); break;
            case 1: truncate(ino, size); break;
            case 2: set(ino, "user." + any_name(), any_name()); break;
            case 3: unset(ino, "user." + any_name()); break;
            case 4: {
                wire::TouchT read;
                read.inodes.emplace_back(ino, attr(ino).atime, FileTime::of(clock).bits());
                mutate(read);
                break;
            }
            default:
                const auto first = static_cast<uint32_t>(prng_.below(3));
                const auto count = static_cast<uint32_t>(1 + prng_.below(9));
                if (allocate(ino, first, count).errc == 0)
                    commit(ino, (first + count) * kChunkSize, true, true);
        }
    }

    void change() {
        const uint64_t dir = any_inode(true), kind = prng_.below(100);
        if (kind < 22) {
            make(dir, any_name(), prng_.below(2) == 0 ? S_IFDIR | 0755 : S_IFREG | 0644);
        } else if (kind < 45) {
            change_file(any_inode(false));
        } else if (kind < 57) {
            unlink(dir, any_name(), prng_.below(2) == 0);
        } else if (kind < 77) {
            const uint32_t flags = prng_.below(6) == 0 ? wire::kRenameExchange : 0;
            rename(dir, any_name(), any_inode(true), any_name(), flags);
        } else if (kind < 85) {
            link(any_inode(false), dir, any_name());
        } else if (kind < 88) {
            if (const std::vector<TrashRow> entries = trash(); !entries.empty())
                restore(any(entries));
        } else if (kind < 95 && taken_.size() < 12) {
            const std::string name = std::to_string(clock), text = shown(wire::kLiveView, dir);
            taken_[take(dir, name).changes] = {dir, name, text};
        } else if (!taken_.empty()) {
            drop_one();
        }
    }

    std::string look() {
        for (const auto& [id, one] : taken_) {
            const std::string now = shown(id, one.root);
            if (now != one.text)
                return fmt::format("snapshot {} was\n{}\nand is\n{}", id, one.text, now);
        }
        const std::vector<std::string> broken = sm->check_invariants();
        return broken.empty() ? "" : broken.front();
    }

    Prng prng_;
    const Nanos pace_;
    std::map<uint64_t, Taken> taken_;
};

TEST_CASE("history model: snapshots stay as they were taken, and leave nothing") {
    const char* more = std::getenv("LUMEO_MODEL_SEEDS");
    for (uint64_t seed = 0; seed < (more ? std::stoull(more) : 40); ++seed) {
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
