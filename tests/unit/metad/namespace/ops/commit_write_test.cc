// SPDX-License-Identifier: Apache-2.0
// Growth, its tails [7], late commits [17], move-outs [34].
#include "common/base/inode_flags.h"
#include "common/wire/write_name.h"
#include "metad/namespace/records/cluster.h"
#include "tests/unit/metad/namespace/fixture.h"

namespace lumeofs::metad {

namespace {
struct TwoSessions : Cluster {
    TwoSessions() {
        one = as;
        two = session(2);
        f = big_file(kRoot, "f", 100);
        slot = 1;
    }
    void be(uint64_t id) { as = id; }
    uint64_t one = 0, two = 0, f = 0;
};
}  // namespace

TEST_CASE("a tail is cut only if the session that left it is still the grower [7]") {
    TwoSessions fs;
    fs.be(fs.two);
    REQUIRE(fs.allocate(fs.f, 1, 1).errc == 0);
    wire::ApplyCutTailsT cut;
    cut.inodes = {fs.f};
    cut.session = fs.one;
    REQUIRE(fs.command(cut).errc == 0);
    CHECK(fs.sm->chunk_at(InodeId{fs.f}, 1));
    cut.session = fs.two;
    REQUIRE(fs.command(cut).errc == 0);
    CHECK(!fs.sm->chunk_at(InodeId{fs.f}, 1));
}

TEST_CASE("commit: only the grower may grow, and only after it has asked") {
    TwoSessions fs;
    CHECK_ERRC(fs.commit(fs.f, 200), conflict);
    auto grants = fs.allocate(fs.f, 0, 1);
    REQUIRE(grants.grants.size() == 1);
    CHECK(grants.grants[0]->write_limit == kChunkSize);
    CHECK(fs.sm->grower(InodeId{fs.f})->session == SessionId{fs.one});
    CHECK(fs.commit(fs.f, 200).attr->size == 200);
    CHECK(fs.commit(fs.f, 50).attr->size == 200);
    CHECK(fs.commit(fs.f, 300, true).attr->size == 300);
    CHECK(!fs.sm->grower(InodeId{fs.f}));
    CHECK(fs.commit(fs.f, 300).errc == 0);  // times only
    CHECK(fs.sm->grant_for(InodeId{fs.f}, 0, SessionId{fs.one}, true)->write_limit == 300);
}

TEST_CASE("commit: from format 5 on, it can announce overwrites, or end the writes (A11)") {
    for (const uint32_t format : {4U, 5U}) {
        CAPTURE(format);
        Cluster fs;
        fs.command(record::Format{format}.save());
        const uint64_t f = fs.big_file(kRoot, "f", 100);
        REQUIRE(fs.allocate(f, 0, 1).errc == 0);
        wire::CommitWriteT op;
        op.ino = f;
        op.size = 200;
        op.truncate_generation = fs.attr(f).truncate_generation;
        for (const auto next : {wire::NextWrites::overwrites, wire::NextWrites::none}) {
            op.next_writes = next;
            const wire::MetaReplyT reply = fs.mutate(op);
            REQUIRE(reply.errc == 0);
            const wire::NextWrites expected = format == 5 ? next : wire::NextWrites::unstated;
            CHECK(reply.next_writes == expected);
            CHECK((reply.attr->flags == InodeFlags::kOverwriting) ==
                  (expected == wire::NextWrites::overwrites));
            CHECK(fs.sm->grower(InodeId{f}).has_value() == (expected != wire::NextWrites::none));
        }
        CHECK((fs.commit(f, 300).errc == 0) == (format == 4));
    }
}

TEST_CASE("commit: the ctime is the one that its client has shown, within what can be") {
    TwoSessions fs;
    const int64_t before = fs.attr(fs.f).ctime_ns;
    fs.clock += 1'000;
    wire::CommitWriteT op;
    op.ino = fs.f;
    op.size = 100;
    op.truncate_generation = fs.attr(fs.f).truncate_generation;
    op.ctime_ns = before + 10;
    CHECK(fs.mutate(op).attr->ctime_ns == before + 10);
    op.ctime_ns = before;
    CHECK(fs.mutate(op).attr->ctime_ns == before + 10);
    op.ctime_ns = fs.clock + kSecond;
    CHECK(fs.mutate(op).attr->ctime_ns == fs.clock);
}

TEST_CASE(
    "commit: chunks that hold data are known from then on, those of other files are not touched "
    "[51]") {
    TwoSessions fs;
    const uint64_t other = fs.big_file(kRoot, "other", 100);
    const uint64_t foreign = fs.sm->chunk_at(InodeId{other}, 0)->id.value;
    const auto grants = fs.allocate(fs.f, 1, 2);
    REQUIRE(grants.grants.size() == 2);
    CHECK(!grants.grants[0]->reached);
    wire::CommitWriteT op;
    op.ino = fs.f;
    op.size = 2 * kChunkSize;
    op.truncate_generation = fs.attr(fs.f).truncate_generation;
    for (uint64_t chunk : {grants.grants[0]->chunk, foreign, uint64_t{4711}}) {
        op.written.emplace_back(chunk, 1, wire::WriteName(1, 1, 1));
    }
    CHECK(fs.mutate(op).errc == 0);
    const auto after = fs.allocate(fs.f, 1, 2);
    CHECK(after.grants[0]->reached);
    CHECK(!after.grants[1]->reached);
    CHECK(fs.sm->chunk(ChunkId{foreign})->reached == WriteName{});
}

namespace {

struct OneChunk : TwoSessions {
    wire::ChunkGrantT grant = std::move(*allocate(f, 0, 1).grants.at(0));
    ChunkId chunk{grant.chunk};

    Errc commit(uint64_t since, const wire::WriteName& reached) {
        wire::CommitWriteT op;
        op.ino = f;
        op.size = 200;
        op.truncate_generation = attr(f).truncate_generation;
        op.written.emplace_back(chunk.value, since, reached);
        return static_cast<Errc>(mutate(op).errc);
    }
    // The chunkds have no whole copy any more; false: it is lost.
    bool go_on(const wire::WriteName& left) {
        wire::ApplyConfigChangesT changes;
        auto change = std::make_unique<wire::ConfigChangeT>();
        change->chunk = chunk.value;
        change->epoch = sm->chunk(chunk)->epoch.value;
        change->members = grant.members;
        change->left = std::make_unique<wire::WriteName>(left);
        changes.changes.push_back(std::move(change));
        return command(std::move(changes)).changes == 1;
    }
};

}  // namespace

TEST_CASE("commit: how far a chunk has got only rises, and never beyond its epoch") {
    OneChunk fs;
    const uint64_t epoch = fs.grant.epoch;
    CHECK(!fs.grant.reached);
    const WriteName known{Epoch{epoch}, Incarnation{7}, 12};
    for (const wire::WriteName& name : {wire::WriteName(epoch, 7, 12),
                                        wire::WriteName(epoch, 7, 11),
                                        wire::WriteName(epoch + 1, 7, 13)}) {
        CHECK(fs.commit(epoch, name) == Errc::ok);
        CHECK(fs.sm->chunk(fs.chunk)->reached == known);
    }
    CHECK(from_wire(fs.sm->to_grant(*fs.sm->chunk(fs.chunk)).reached.get()) == known);
}

TEST_CASE("commit: what is left of a failed write behind the end is cut off [7]") {
    OneChunk fs;
    REQUIRE(fs.allocate(fs.f, 1, 1).errc == 0);
    wire::CommitWriteT op;
    op.ino = fs.f;
    op.size = 200;
    op.truncate_generation = fs.attr(fs.f).truncate_generation;
    op.cut = true;
    CHECK(fs.mutate(op).errc == 0);
    CHECK(fs.attr(fs.f).size == 200);
    CHECK(!fs.sm->chunk_at(InodeId{fs.f}, 1));
    const auto marks = fs.sm->chunk(fs.chunk)->marks;
    REQUIRE(marks.size() == 1);
    CHECK(marks[0].truncate_to == 200);
    CHECK(fs.mutate(op).errc == static_cast<uint16_t>(Errc::conflict));  // of before the cut
}

TEST_CASE(
    "commit: a chunk goes on from what is left if no commit has named more, and none does later") {
    OneChunk fs;
    const uint64_t epoch = fs.grant.epoch;
    REQUIRE(fs.commit(epoch, {epoch, 7, 12}) == Errc::ok);
    CHECK(!fs.go_on({}));
    CHECK(!fs.go_on({epoch, 7, 11}));
    CHECK(fs.sm->chunk(fs.chunk)->epoch.value == epoch);
    CHECK(fs.go_on({epoch, 7, 12}));
    const uint64_t next = fs.sm->chunk(fs.chunk)->epoch.value;
    CHECK(next > epoch);
    CHECK(fs.commit(epoch, {epoch, 7, 13}) == Errc::io);  // acknowledged, then lost
    CHECK(fs.commit(epoch, {next, 8, 1}) == Errc::io);    // also if newer ones are there
    CHECK(fs.commit(next, {next, 8, 2}) == Errc::ok);
    CHECK(fs.sm->chunk(fs.chunk)->reached == WriteName{Epoch{next}, Incarnation{8}, 2});
}

TEST_CASE("commit: a late size commit does not revive a truncated file [17]") {
    TwoSessions fs;
    fs.allocate(fs.f, 0, 1);
    wire::CommitWriteT late;
    late.ino = fs.f;
    late.size = 200;
    late.truncate_generation = fs.attr(fs.f).truncate_generation;
    fs.be(fs.two);
    CHECK(fs.truncate(fs.f, 0).errc == 0);
    fs.be(fs.one);
    auto reply = fs.mutate(late);
    CHECK_ERRC(reply, conflict);
    CHECK(reply.attr->size == 0);
    CHECK(reply.attr->truncate_generation == 1);
    CHECK(fs.attr(fs.f).size == 0);
}

TEST_CASE("tail: growth that was never committed is cut before another session's grant [7]") {
    TwoSessions fs;
    const Epoch before = fs.sm->chunk_at(InodeId{fs.f}, 0)->epoch;
    fs.allocate(fs.f, 0, 6);  // wrote beyond 100 and into chunk 5, then lost its lease
    fs.be(fs.two);
    CHECK(fs.sm->missing_chunks(InodeId{fs.f}, 0, 6) == std::vector<uint32_t>{1, 2, 3, 4, 5});
    auto grants = fs.allocate(fs.f, 0, 2);
    REQUIRE(grants.errc == 0);
    const ChunkRow first = *fs.sm->chunk_at(InodeId{fs.f}, 0);
    CHECK(first.epoch > before);
    REQUIRE(first.marks.size() == 1);
    CHECK(first.marks[0].truncate_to == 100);
    CHECK(!fs.sm->chunk_at(InodeId{fs.f}, 5));
    CHECK(fs.sm->totals().garbage == 15);
    CHECK(fs.commit(fs.f, 2 * kChunkSize).errc == 0);
    fs.be(fs.one);
    CHECK_ERRC(fs.commit(fs.f, 3 * kChunkSize), conflict);
}

TEST_CASE("tail: another session's grants hide it until it is cut [7]") {
    TwoSessions fs;
    fs.allocate(fs.f, 0, 2);
    const auto visible = [&](uint64_t session) {
        std::vector<uint64_t> ends;
        for (const auto& grant :
             fs.sm->layout(InodeId{fs.f}, 0, 2, SessionId{session}, true).grants)
            ends.push_back(grant->valid_to);
        return ends;
    };
    CHECK(visible(fs.one) == std::vector{kChunkSize, kChunkSize});
    CHECK(visible(fs.two) == std::vector<uint64_t>{100, 0});
    fs.be(fs.two);
    REQUIRE(fs.allocate(fs.f, 0, 1).errc == 0);
    CHECK(visible(fs.two) == std::vector{kChunkSize});
}

TEST_CASE("tail: a plain truncate upwards cuts it too [7]") {
    TwoSessions fs;
    fs.allocate(fs.f, 0, 6);
    fs.be(fs.two);
    CHECK(fs.truncate(fs.f, 10 * kChunkSize).errc == 0);
    CHECK(fs.sm->chunk_at(InodeId{fs.f}, 0)->marks.size() == 1);
    CHECK(!fs.sm->chunk_at(InodeId{fs.f}, 5));
    CHECK(!fs.sm->grower(InodeId{fs.f}));
}

TEST_CASE("tail: a session's own truncate keeps its growth") {
    TwoSessions fs;
    fs.allocate(fs.f, 0, 2);
    CHECK(fs.truncate(fs.f, 3 * kChunkSize).errc == 0);
    CHECK(fs.sm->chunk_at(InodeId{fs.f}, 1));
    CHECK(fs.sm->grower(InodeId{fs.f}));
}

TEST_CASE("move-out: compare and swap on the version, the row stays until the commit [34]") {
    TwoSessions fs;
    const uint64_t s = fs.file(kRoot, "s");
    fs.write_inline(s, 0, "inline");
    wire::AllocateT op;
    op.ino = s;
    op.count = 1;
    op.move_out_version = fs.attr(s).version;
    fs.be(fs.two);
    fs.write_inline(s, 6, "!");
    fs.be(fs.one);
    auto late = fs.mutate(op);
    CHECK_ERRC(late, conflict);
    CHECK(std::string(late.data.begin(), late.data.end()) == "inline!");
    op.move_out_version = late.attr->version;
    auto grants = fs.mutate(op);
    REQUIRE(grants.grants.size() == 1);
    CHECK(fs.attr(s).is_inline);
    CHECK(fs.data(s) == "inline!");
    CHECK_ERRC(fs.write_inline(s, 0, "I"), conflict);  // by the mover itself
    CHECK_ERRC(fs.commit(s, 5000), conflict);          // not moved out yet
    CHECK(fs.commit(s, 5000, false, true).attr->size == 5000);
    CHECK(!fs.attr(s).is_inline);
    CHECK(fs.data(s).empty());
    fs.be(fs.two);
    auto refused = fs.write_inline(s, 0, "I");
    CHECK_ERRC(refused, not_inline);
    CHECK(refused.grants.size() == 1);
}

TEST_CASE("move-out: its mover takes it back when there is no room") {
    TwoSessions fs;
    const uint64_t s = fs.file(kRoot, "s");
    fs.write_inline(s, 0, "inline");
    REQUIRE(fs.allocate(s, 0, 1).errc == 0);
    wire::PunchChunksT op;
    op.ino = s;
    op.count = 1;
    op.truncate_generation = fs.attr(s).truncate_generation;
    fs.be(fs.two);
    CHECK(fs.mutate(op).errc == 0);  // nothing to punch for anybody else
    CHECK(fs.sm->totals().chunks == 2);
    fs.be(fs.one);
    CHECK(fs.mutate(op).errc == 0);
    CHECK(fs.sm->totals().chunks == 1);  // f's
    CHECK(fs.data(s) == "inline");
    CHECK(fs.write_inline(s, 0, "I").errc == 0);
    CHECK(fs.data(s) == "Inline");
}

TEST_CASE("move-out: another session's write ends it, the mover's commit is refused [34]") {
    TwoSessions fs;
    const uint64_t s = fs.file(kRoot, "s");
    fs.write_inline(s, 0, "inline");
    CHECK(fs.allocate(s, 0, 1).errc == 0);
    const uint64_t generation = fs.attr(s).truncate_generation;
    fs.be(fs.two);
    CHECK(fs.write_inline(s, 0, "INLINE").errc == 0);
    CHECK(fs.sm->totals().chunks == 1);  // f's
    fs.be(fs.one);
    wire::CommitWriteT op;
    op.ino = s;
    op.size = 6;
    op.moved_out = true;
    op.truncate_generation = generation;
    CHECK_ERRC(fs.mutate(op), conflict);
    op.truncate_generation = fs.attr(s).truncate_generation;
    CHECK_ERRC(fs.mutate(op), conflict);
    CHECK(fs.data(s) == "INLINE");
}

TEST_CASE("attributes that were gathered under the lease are set by the commit of the data") {
    TwoSessions fs;
    wire::SetAttrT attrs;
    using Bits = wire::SetAttrBits;
    attrs.valid =
        static_cast<uint32_t>(Bits::mode | Bits::uid | Bits::gid | Bits::atime | Bits::mtime);
    attrs.mode = 0640;
    attrs.uid = 11;
    attrs.gid = 12;
    attrs.atime = 13;
    attrs.mtime = 14;
    const auto check = [&](uint64_t ino, uint64_t size) {
        CHECK((fs.attr(ino).mode & 07777) == 0640);
        CHECK(fs.attr(ino).uid == 11);
        CHECK(fs.attr(ino).gid == 12);
        CHECK(fs.attr(ino).atime == 13);
        CHECK(fs.attr(ino).mtime == 14);
        CHECK(fs.attr(ino).size == size);
    };
    const uint64_t small = fs.file(kRoot, "small");
    wire::WriteInlineT inline_op;
    inline_op.ino = small;
    inline_op.data = {'a'};
    inline_op.mtime = 99;
    inline_op.attrs = std::make_unique<wire::SetAttrT>(attrs);
    CHECK(fs.mutate(inline_op).errc == 0);
    check(small, 1);

    const uint64_t large = fs.file(kRoot, "large");
    CHECK(fs.allocate(large, 0, 1).errc == 0);
    wire::CommitWriteT op;
    op.ino = large;
    op.size = 5'000;
    op.mtime = 99;
    op.attrs = std::make_unique<wire::SetAttrT>(attrs);
    CHECK(fs.mutate(op).errc == 0);
    check(large, 5'000);

    // A size is no attribute that can be gathered; nothing of such a commit happens.
    op.size = 6'000;
    op.attrs->valid |= static_cast<uint32_t>(Bits::size);
    CHECK_ERRC(fs.mutate(op), inval);
    inline_op.attrs->valid |= static_cast<uint32_t>(Bits::mtime_now);
    CHECK_ERRC(fs.mutate(inline_op), inval);
    check(large, 5'000);
}

TEST_CASE("allocate: an empty file has nothing to move; errors") {
    TwoSessions fs;
    const uint64_t s = fs.file(kRoot, "s");
    wire::AllocateT op;
    op.ino = s;
    op.count = 1;
    CHECK(fs.mutate(op).errc == 0);
    CHECK(!fs.attr(s).is_inline);
    op.count = 0;
    CHECK_ERRC(fs.mutate(op), inval);
    op.count = kMaxChunksPerAllocate + 1;
    CHECK_ERRC(fs.mutate(op), inval);
    op.first = UINT32_MAX;
    op.count = 2;
    CHECK_ERRC(fs.mutate(op), fbig);
    op.first = 5;
    auto without_placement = fs.mutation(op);
    without_placement.placements.clear();
    CHECK_ERRC(fs.command(without_placement), recall);
    op.ino = kRoot;
    CHECK_ERRC(fs.mutate(op), isdir);
}

TEST_CASE("commit: it names a bounded number of chunks, and more change nothing [40]") {
    TwoSessions fs;
    const uint64_t ino = fs.file(kRoot, "sparse");
    constexpr uint32_t kChunks = 1'100;  // each with a page, synced at once
    wire::CommitWriteT op;
    op.ino = ino;
    op.size = uint64_t{kChunks} * kChunkSize;
    for (uint32_t i = 0; i < kChunks; i += kMaxChunksPerAllocate) {
        const auto reply = fs.allocate(ino, i, std::min(kMaxChunksPerAllocate, kChunks - i));
        REQUIRE(reply.errc == 0);
        for (const auto& grant : reply.grants) {
            op.written.emplace_back(
                grant->chunk, grant->epoch, wire::WriteName(grant->epoch, 1, 1));
        }
    }
    op.truncate_generation = fs.attr(ino).truncate_generation;
    CHECK_ERRC(fs.mutate(op), toobig);
    CHECK(fs.attr(ino).size == 0);
    op.written.resize(kMaxWrittenPerCommit);
    REQUIRE(fs.mutate(op).errc == 0);
    CHECK(fs.attr(ino).size == op.size);
    const uint64_t last = op.written.back().chunk();
    CHECK(fs.sm->chunk(ChunkId{last})->reached.sequence == 1);
    CHECK(fs.sm->chunk(ChunkId{last + 1})->reached.sequence == 0);
}

TEST_CASE("punch: whole chunks become garbage and holes") {
    TwoSessions fs;
    const uint64_t big = fs.big_file(kRoot, "big", 4 * kChunkSize);
    fs.fill(big, {0, 1, 2, 3});
    wire::PunchChunksT op;
    op.ino = big;
    op.first = 1;
    op.count = 2;
    CHECK(fs.mutate(op).errc == 0);
    CHECK(fs.attr(big).size == 4 * kChunkSize);
    CHECK(fs.attr(big).allocated == 2 * kChunkSize);
    CHECK(fs.sm->missing_chunks(InodeId{big}, 0, 4) == std::vector<uint32_t>{1, 2});
}

TEST_CASE("session end: the tails of what it grew are cut, in steps if they are many [7, 9]") {
    TwoSessions fs;
    std::vector<uint64_t> files;
    for (int i = 0; i < 120; ++i) {
        files.push_back(fs.big_file(kRoot, "g" + std::to_string(i), 100));
        fs.allocate(files.back(), 0, 3);
    }
    const uint64_t number = fs.fence(fs.one).fence;
    CHECK(number == fs.sm->applied().value);
    CHECK(fs.sm->session(SessionId{fs.one})->state == SessionState::fenced);
    CHECK(fs.fence(fs.one).fence == number);
    CHECK(fs.sm->fences_since(0, 9).size() == 1);
    CHECK(fs.sm->last_fence() == number);
    CHECK_ERRC(fs.commit(files[0], 500), fenced);
    CHECK(fs.end(fs.one).errc == 0);
    CHECK(!fs.sm->session(SessionId{fs.one}));
    CHECK(fs.sm->cleanup_pending());
    CHECK(fs.sm->tail_uncut(InodeId{files.back()}));
    CHECK_ERRC(fs.sm->layout(InodeId{files.back()}, 0, 3, SessionId{fs.two}, false), unavailable);
    fs.check();
    while (fs.cleanup().more) {
    }
    CHECK(!fs.sm->cleanup_pending());
    CHECK(fs.sm->growers(InodeId{}, 9).empty());
    for (uint64_t ino : files) CHECK(fs.sm->chunk_at(InodeId{ino}, 0)->marks.size() == 1);
    CHECK(fs.sm->layout(InodeId{files.back()}, 0, 3, SessionId{fs.two}, false).grants.size() == 1);
    CHECK_ERRC(fs.end(fs.one), no_session);
    CHECK(fs.sm->fences_since(0, 9).size() == 1);  // chunkds go on refusing it
    fs.be(fs.one);
    CHECK_ERRC(fs.commit(files[0], 500), no_session);
}

}  // namespace lumeofs::metad
