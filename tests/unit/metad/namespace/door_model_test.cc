// SPDX-License-Identifier: Apache-2.0
// The door against a model: random writes, cuts, punches, clones and late clean-ups on the real
// state machine. Chunkds and clients are played by the test, and do just what grants say. After
// each step every file reads as it should, and references are counted right (I17, I20).
//
// It sees these planted bugs: ns.shared_is_written, ns.frozen_is_marked, ns.copy_beyond_valid_to,
// ns.origin_is_no_reference, ns.opened_without_mark.
#include <map>

#include "common/base/prng.h"
#include "tests/unit/metad/namespace/fixture.h"

namespace lumeofs::metad {
namespace {

class DoorModel {
public:
    explicit DoorModel(uint64_t seed) : random_(seed) {
        for (const char* name : {"a", "b", "c"}) files_.push_back({m_.file(kRoot, name)});
    }

    void step() {
        File& file = files_[random_.below(files_.size())];
        const uint64_t what = random_.below(100);
        if (what < 45) {
            write(file, random_.below(kCellsMax));
        } else if (what < 62) {
            truncate(file, random_.below(kCellsMax + 1));
        } else if (what < 66) {
            punch(file, random_.below(kCellsMax / kCells));
        } else if (what < 82) {
            clone(files_[random_.below(files_.size())], file);
        } else if (what < 90) {
            keep_a_grant(file);
        } else {
            for (const ChunkRow& row : m_.sm->chunks({}, 1000)) {
                if (row.origin && random_.chance(1, 3)) copy_origin(row.id.value);
            }
        }
        if (random_.chance(1, 4)) m_.cleanup();
        for (const File& one : files_) REQUIRE(read(one) == one.cells);
        check_late_readers();
        if (random_.chance(1, 10)) REQUIRE(m_.sm->check_invariants().empty());
    }

    void remove_all() {
        for (const char* name : {"a", "b", "c"}) REQUIRE(m_.unlink(kRoot, name).errc == 0);
        while (m_.sm->cleanup_pending()) m_.cleanup();
        CHECK(m_.sm->totals().chunks == 0);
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

    // --- the chunkds
    Copy& adopted(const wire::ChunkGrantT& grant) {
        REQUIRE_FALSE(m_.sm->was_deleted(ChunkId{grant.chunk}));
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
        REQUIRE(row);
        return StateMachine::to_grant(*row);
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
        REQUIRE(m_.command(op).changes == 1);
    }

    // --- a client
    std::optional<wire::ChunkGrantT> grant(const File& file, uint64_t index, bool writable) {
        return m_.sm->grant_for(
            InodeId{file.ino}, static_cast<uint32_t>(index), SessionId{m_.as}, writable);
    }
    Cells read(const File& file) {
        Cells cells(m_.attr(file.ino).size / kCell);
        for (const auto& one : m_.sm->layout(InodeId{file.ino}, 0, 16, {}, false).grants) {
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
            REQUIRE(reply.errc == 0);
            right = *reply.grants.at(0);
            REQUIRE(right->write_limit >= (at % kCells + 1) * kCell);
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
    void clone(const File& from, File& to) {
        const bool whole = random_.chance(1, 2);
        const uint64_t first = whole ? 0 : random_.below(3) * kCells;
        const uint64_t to_first = whole ? 0 : random_.below(3) * kCells;
        wire::CloneT op;
        op.from = from.ino;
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
                REQUIRE((write <= reader.since || writers_[write - 1] == reader.grant.ino));
        }
    }

    Prng random_;
    Cluster m_;
    std::vector<File> files_;
    std::map<uint64_t, Copy> copies_;
    std::vector<uint64_t> writers_;  // the file of each write
    std::vector<LateReader> late_;
};

TEST_CASE("door: files read as a model says, and no chunk is left at the end") {
    for (uint64_t seed = 1; seed <= 20; ++seed) {
        CAPTURE(seed);
        DoorModel model(seed);
        for (int step = 0; step < 250; ++step) {
            CAPTURE(step);
            model.step();
        }
        model.remove_all();
    }
}

}  // namespace
}  // namespace lumeofs::metad
