// SPDX-License-Identifier: Apache-2.0
// The door against a model: random writes, cuts, punches, clones, snapshots and late clean-ups on
// the real state machine. Chunkds and clients are played by the test, and do just what grants say.
// After each step every file and snapshot reads as it should, and references are counted right
// (I17, I18, I20).
#include <map>

#include "common/base/planted_bug.h"
#include "common/base/prng.h"
#include "tests/unit/metad/namespace/trees.h"
#include "tests/unit/tier.h"

namespace lumeofs::metad {
namespace {

class DoorModel {
public:
    explicit DoorModel(uint64_t seed) : random_(seed) {
        for (const char* name : {"a", "b", "c"}) files_.push_back({m_.file(kRoot, name)});
    }

    // The first thing that is wrong, or "".
    std::string run(int steps) {
        for (int i = 0; i < steps && wrong_.empty(); ++i) step();
        if (!wrong_.empty()) return wrong_;
        for (const Snapshot& one : snapshots_) m_.drop(kRoot, one.name);
        for (const char* name : {"a", "b", "c"}) m_.unlink(kRoot, name);
        m_.clean_all();
        return m_.sm->totals().chunks == 0 && m_.sm->old_rows() == 0 ? "" : "rows are left";
    }

private:
    static constexpr uint64_t kCells = 4, kCell = kChunkSize / kCells, kCellsMax = 9 * kCells;
    using Cells = std::vector<uint64_t>;  // each has the number of its write, or 0

    struct File {
        uint64_t ino = 0;
        Cells cells = {};
    };
    struct Copy {  // of a chunk at the chunkds
        uint64_t epoch = 0;
        Cells cells = Cells(kCells);
    };
    struct LateReader {
        wire::ChunkGrantT grant;
        uint64_t since = 0;  // the number of the last write
    };

    struct Snapshot {
        std::string name;
        uint64_t view = 0;
        std::vector<File> files;
    };

    void expect(bool holds, const char* what) {
        if (!holds && wrong_.empty()) wrong_ = fmt::format("entry {}: {}", m_.log.size(), what);
    }

    void step() {
        File& file = files_[random_.below(files_.size())];
        const uint64_t what = random_.below(100), any = random_.below(files_.size());
        if (what < 40) {
            write(file, random_.below(kCellsMax));
        } else if (what < 55) {
            truncate(file, random_.below(kCellsMax + 1));
        } else if (what < 58) {
            punch(file, random_.below(kCellsMax / kCells));
        } else if (what < 62 && !snapshots_.empty()) {
            const Snapshot& one = snapshots_[random_.below(snapshots_.size())];
            clone(one.files[any], one.view, file);
        } else if (what < 73) {
            clone(files_[any], wire::kLiveView, file);
        } else if (what < 83) {
            take_or_drop_a_snapshot();
        } else if (what < 92) {
            keep_a_grant(file);
        } else {
            for (const ChunkRow& row : m_.sm->chunks({}, 1000)) {
                if (row.origin && random_.chance(1, 3)) copy_origin(row.id.value);
            }
        }
        if (random_.chance(1, 4)) m_.cleanup();
        for (const File& one : files_) expect(read(one, wire::kLiveView) == one.cells, "a file");
        for (const Snapshot& snapshot : snapshots_) {
            for (const File& one : snapshot.files)
                expect(read(one, snapshot.view) == one.cells, "a snapshot has changed");
        }
        check_late_readers();
        if (random_.chance(1, 10)) expect(m_.sm->check_invariants().empty(), "an invariant");
    }

    void take_or_drop_a_snapshot() {
        if (random_.below(3) < snapshots_.size()) {
            const auto one =
                snapshots_.begin() + static_cast<ptrdiff_t>(random_.below(snapshots_.size()));
            expect(m_.drop(kRoot, one->name).errc == 0, "a snapshot stays");
            snapshots_.erase(one);
            return;
        }
        const std::string name = std::to_string(m_.log.size());
        expect(m_.take(kRoot, name).errc == 0, "no snapshot");
        snapshots_.push_back({name, m_.sm->applied().value, files_});
    }

    // --- the chunkds
    Copy& adopted(const wire::ChunkGrantT& grant) {
        Copy& copy = copies_[grant.chunk];
        for (const wire::Mark& mark : grant.marks) {
            if (mark.epoch() <= copy.epoch) continue;
            for (uint64_t i = mark.truncate_to() / kCell; i < kCells; ++i) copy.cells[i] = 0;
        }
        copy.epoch = grant.epoch;
        return copy;
    }
    wire::ChunkGrantT config(uint64_t chunk) {
        const auto row = m_.sm->chunk(ChunkId{chunk});
        expect(row.has_value(), "a chunk is gone");
        return row ? StateMachine::to_grant(*row) : wire::ChunkGrantT();
    }
    Cells cells_of(const wire::ChunkGrantT& grant) {
        if (grant.origin == 0) return adopted(grant).cells;
        Cells cells = adopted(config(grant.origin)).cells;
        for (uint64_t i = grant.origin_to / kCell; i < kCells; ++i) cells[i] = 0;
        return cells;
    }
    void copy_origin(uint64_t chunk) {
        const wire::ChunkGrantT grant = config(chunk);
        const Cells cells = cells_of(grant);
        adopted(grant).cells = cells;
        wire::ApplyConfigChangesT op;
        auto& change = *op.changes.emplace_back(std::make_unique<wire::ConfigChangeT>());
        change.chunk = chunk;
        change.epoch = grant.epoch;
        change.members = grant.members;
        change.cloned = std::make_unique<wire::WriteName>(grant.epoch, 1, 1);
        expect(m_.command(op).changes == 1, "an origin stays");
    }

    // --- a client
    std::optional<wire::ChunkGrantT> grant(const File& file, uint64_t index, bool writable) {
        return m_.sm->grant_for(
            InodeId{file.ino}, static_cast<uint32_t>(index), SessionId{m_.as}, writable);
    }
    Cells read(const File& file, uint64_t view) {
        wire::GetLayoutT op;
        op.ino = file.ino;
        op.count = 16;
        const wire::MetaReplyT layout = m_.ask(view, op);
        expect(layout.errc == 0, "no layout");
        Cells cells(layout.attr ? layout.attr->size / kCell : 0);
        for (const auto& one : layout.grants) {
            const Cells there = cells_of(*one);
            for (uint64_t i = 0; i < one->valid_to / kCell; ++i) {
                if (one->index * kCells + i < cells.size())
                    cells[one->index * kCells + i] = there[i];
            }
        }
        return cells;
    }
    // Some writes fail after their Allocate, and leave a chunk that nobody has cloned.
    void write(File& file, uint64_t at) {
        auto right = grant(file, at / kCells, true);
        if (!right || right->write_limit < (at % kCells + 1) * kCell) {
            const auto reply = m_.allocate(file.ino, static_cast<uint32_t>(at / kCells), 1);
            if (reply.grants.empty()) return expect(false, "no grant");
            right = *reply.grants.at(0);
            expect(right->write_limit >= (at % kCells + 1) * kCell, "no right");
        }
        if (random_.chance(4, 5)) {
            if (right->origin != 0) copy_origin(right->chunk);
            writers_.push_back(file.ino);
            file.cells.resize(std::max<size_t>(file.cells.size(), at + 1));
            file.cells[at] = adopted(config(right->chunk)).cells[at % kCells] = writers_.size();
        }
        REQUIRE(m_.commit(file.ino, file.cells.size() * kCell, true).errc == 0);
    }
    void truncate(File& file, uint64_t cells) {
        REQUIRE(m_.truncate(file.ino, cells * kCell).errc == 0);
        file.cells.resize(cells);
    }
    void punch(File& file, uint64_t index) {
        wire::PunchChunksT op;
        op.ino = file.ino;
        op.first = static_cast<uint32_t>(index);
        op.count = 1;
        op.truncate_generation = m_.attr(file.ino).truncate_generation;
        REQUIRE(m_.mutate(op).errc == 0);
        for (uint64_t i = index * kCells; i < (index + 1) * kCells && i < file.cells.size(); ++i)
            file.cells[i] = 0;
    }
    void clone(const File& from, uint64_t view, File& to) {
        const bool whole = random_.chance(1, 2);
        const uint64_t first = whole ? 0 : random_.below(3) * kCells;
        const uint64_t to_first = whole ? 0 : random_.below(3) * kCells;
        wire::CloneT op;
        op.from = from.ino;
        op.snapshot = view;
        op.to = to.ino;
        op.from_offset = first * kCell;
        op.to_offset = to_first * kCell;
        op.length = (whole ? kCellsMax : random_.below(kCellsMax - to_first + 1)) * kCell;
        const auto reply = m_.mutate(op);
        if (errc(reply) == Errc::opnotsupp) return;
        REQUIRE(reply.errc == 0);
        REQUIRE((reply.changes > 0 && reply.changes <= op.length));
        const uint64_t count = reply.changes / kCell;
        to.cells.resize(std::max<size_t>(to.cells.size(), to_first + count));
        for (uint64_t i = 0; i < count; ++i) to.cells[to_first + i] = from.cells.at(first + i);
    }

    // --- a read that is very late is refused, or shows nothing that another file has written since
    void keep_a_grant(const File& file) {
        const auto one = grant(file, random_.below(kCellsMax / kCells), false);
        if (one && one->origin == 0) late_.push_back({*one, writers_.size()});
    }
    void check_late_readers() {
        std::erase_if(late_, [this](const LateReader& reader) {
            const auto row = m_.sm->chunk(ChunkId{reader.grant.chunk});
            return !row ||
                   (!row->marks.empty() && row->marks.back().epoch.value > reader.grant.epoch);
        });
        for (const LateReader& reader : late_) {
            for (uint64_t write : copies_[reader.grant.chunk].cells)
                expect(write <= reader.since || writers_[write - 1] == reader.grant.ino,
                       "a late read");
        }
    }

    Prng random_;
    Trees m_;
    std::string wrong_;
    std::vector<Snapshot> snapshots_;
    std::vector<File> files_;
    std::map<uint64_t, Copy> copies_;
    std::vector<uint64_t> writers_;  // the file of each write
    std::vector<LateReader> late_;
};

TEST_CASE("door model: files and snapshots read as it says, and no chunk is left at the end") {
    for (uint64_t seed = 1; seed <= short_or_long(6, 20); ++seed) {
        CAPTURE(seed);
        CHECK(DoorModel(seed).run(250) == "");
    }
}

#if LUMEO_PLANTED_BUGS
TEST_CASE("door model: it catches what was planted") {
    for (const char* bug : {"ns.shared_is_written",
                            "ns.covered_is_written",
                            "ns.frozen_is_marked",
                            "ns.copy_beyond_valid_to",
                            "ns.origin_is_no_reference",
                            "ns.opened_without_mark",
                            "ns.piece_dies_at_cleanup"}) {
        set_planted_bug(bug);
        uint64_t seed = 0;
        while (seed < 50 && DoorModel(seed).run(250).empty()) ++seed;
        set_planted_bug(nullptr);
        MESSAGE(std::string(bug), " is caught by seed ", seed);
        CHECK(seed < 50);
    }
}
#endif

}  // namespace
}  // namespace lumeofs::metad
