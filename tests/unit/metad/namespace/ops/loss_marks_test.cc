// SPDX-License-Identifier: Apache-2.0
// InodeFlags::kLostData: who sets it, what it stops, and what clears it.
#include <cstdio>

#include "common/base/inode_flags.h"
#include "common/wire/id_map.h"
#include "tests/unit/metad/namespace/trees.h"

namespace lumeofs::metad {
namespace {

struct LossMarks : CheckedTrees {
    explicit LossMarks(uint64_t format = 4) {
        wire::ApplyDirectiveT rise;
        rise.kind = wire::DirectiveKind::format;
        rise.amount = format;
        REQUIRE(command(rise).errc == 0);
        lost = file(kRoot, "lost");
        file(kRoot, "good");
    }

    wire::SetAttrT setting(wire::SetAttrBits bits = {}) {
        wire::SetAttrT op;
        op.ino = lost;
        op.valid = static_cast<uint32_t>(bits);
        op.mtime = attr(lost).mtime;
        return op;
    }
    wire::SetAttrT marking(wire::SetAttrBits bits = {}) {
        wire::SetAttrT op = setting(bits);
        op.lost_at_version = attr(lost).version;
        return op;
    }
    void mark() { REQUIRE(mutate(marking()).errc == 0); }
    void set_mode(uint32_t mode) {
        const wire::CallerT before = std::exchange(caller, {});
        wire::SetAttrT op = setting(wire::SetAttrBits::mode);
        op.mode = mode;
        REQUIRE(mutate(op).errc == 0);
        caller = before;
    }
    bool is_marked() { return (attr(lost).flags & InodeFlags::kLostData) != 0; }

    uint64_t lost = 0;
};

TEST_CASE_FIXTURE(LossMarks, "loss mark: it is set only on the version that was named") {
    const wire::SetAttrT late = marking();
    REQUIRE(write_inline(lost, 0, "rewritten").errc == 0);
    const wire::AttrT before = attr(lost);
    CHECK_ERRC(mutate(late), conflict);
    CHECK(attr(lost).version == before.version);
    CHECK_FALSE(is_marked());
    mark();
    CHECK(is_marked());
    CHECK(attr(lost).version > before.version);
    CHECK(attr(lost).mtime == before.mtime);
    CHECK(data(lost) == "rewritten");
    CHECK_FALSE(sm->needs_room(*mutation(marking()).mutation));
    lost = dir(kRoot, "dir");
    CHECK_ERRC(mutate(marking()), inval);
}

TEST_CASE_FIXTURE(LossMarks, "loss mark: it needs the right to write the file") {
    caller.uid = caller.gid = 1000;
    SUBCASE("of a user") { caller.check = true; }
    SUBCASE("of a squashed session") {
        caller.ids = std::make_unique<wire::IdMap>(wire::squashing_all(1000, 1000));
    }
    CHECK_ERRC(mutate(marking()), acces);
    CHECK_FALSE(is_marked());
    set_mode(0666);
    wire::SetAttrT backdating = marking(wire::SetAttrBits::mtime);
    --backdating.mtime;
    CHECK_ERRC(mutate(backdating), perm);
    CHECK_ERRC(mutate(setting(wire::SetAttrBits::mtime)), perm);
    CHECK_ERRC(mutate(marking(wire::SetAttrBits::mtime)), ok);
    CHECK(is_marked());
}

TEST_CASE_FIXTURE(LossMarks, "loss mark: an immutable file gets none") {
    wire::SetAttrT op = setting(wire::SetAttrBits::flags);
    op.flags = InodeFlags::kImmutable;
    REQUIRE(mutate(op).errc == 0);
    CHECK_ERRC(mutate(marking()), perm);
}

TEST_CASE_FIXTURE(LossMarks, "loss mark: the file gets no new name") {
    mark();
    CHECK_ERRC(rename(kRoot, "lost", kRoot, "good"), io);
    CHECK_ERRC(rename(kRoot, "lost", kRoot, "new"), io);
    CHECK_ERRC(rename(kRoot, "lost", kRoot, "good", RENAME_EXCHANGE), io);
    CHECK_ERRC(rename(kRoot, "good", kRoot, "lost", RENAME_EXCHANGE), io);
    CHECK_ERRC(link(lost, kRoot, "new"), io);
    wire::ChangeEntryT entry;
    entry.action = wire::EntryAction::rename;
    entry.parent = entry.from_parent = kRoot;
    entry.name = "good";
    entry.from_name = "lost";
    CHECK_ERRC(mutate(entry), io);

    wire::RenameT move;
    move.parent = move.new_parent = kRoot;
    move.name = "lost";
    move.new_name = "good";
    wire::ApplyMutationT apply = mutation(wire::TouchT());
    apply.mutation->op.Reset();
    apply.mutation->batch = std::make_unique<wire::BatchT>();
    auto& logged = apply.mutation->batch->ops.emplace_back(std::make_unique<wire::LoggedOpT>());
    logged->op.Set(move);
    logged->caller = std::make_unique<wire::CallerT>();
    logged->time_ns = clock;
    logged->subject = lost;
    logged->ino = lookup(kRoot, "good").attr->ino;
    CHECK_ERRC(*command(std::move(apply)).outcomes.at(0), io);
    CHECK(names(kRoot) == std::vector<std::string>{"lost", "good"});
}

TEST_CASE_FIXTURE(LossMarks, "loss mark: the file can be removed, restored and replaced") {
    set(kRoot, kTrashName, "1d");
    REQUIRE(write_inline(lost, 0, "half").errc == 0);
    mark();
    clock += kMinute;
    CHECK_ERRC(unlink(kRoot, "lost"), ok);
    CHECK_ERRC(restore(trash().at(0)), ok);
    CHECK(is_marked());
    CHECK_ERRC(rename(kRoot, "good", kRoot, "lost"), ok);
}

TEST_CASE_FIXTURE(LossMarks, "loss mark: a change of the data or a touch clears it") {
    mark();
    set_mode(0600);
    REQUIRE(mutate(setting(wire::SetAttrBits::mtime)).errc == 0);
    REQUIRE(mutate(setting(wire::SetAttrBits::flags)).errc == 0);
    REQUIRE(commit(lost, 0, true).errc == 0);
    CHECK(is_marked());
    SUBCASE("a write") { REQUIRE(write_inline(lost, 0, "new").errc == 0); }
    SUBCASE("a truncation") { REQUIRE(truncate(lost, 0).errc == 0); }
    SUBCASE("a touch") { REQUIRE(mutate(setting(wire::SetAttrBits::mtime_now)).errc == 0); }
    CHECK_FALSE(is_marked());
    CHECK_ERRC(rename(kRoot, "lost", kRoot, "good"), ok);
}

TEST_CASE("loss mark: a file that gets the contents of a marked one has it too, from format 5") {
    for (const uint64_t format : {4U, 5U}) {
        for (const bool replaces : {false, true}) {
            CAPTURE(format);
            CAPTURE(replaces);
            LossMarks fs(format);
            fs.lost = fs.big_file(kRoot, "big", kMiB);
            wire::CloneT op;
            op.from = fs.lost;
            op.to = fs.file(kRoot, "copy");
            op.length = replaces ? 0 : kMiB;
            op.replaces = replaces;
            REQUIRE(fs.mutate(op).errc == 0);
            CHECK((fs.attr(op.to).flags & InodeFlags::kLostData) == 0);
            fs.mark();
            REQUIRE(fs.mutate(op).errc == 0);
            const auto renamed = static_cast<Errc>(fs.rename(kRoot, "copy", kRoot, "good").errc);
            CHECK(renamed == (format == 5 ? Errc::io : Errc::ok));
        }
    }
}

TEST_CASE("loss mark: in format 3, a command is applied as by a metad that does not know it") {
    LossMarks fs(3);
    wire::SetAttrT op = fs.marking(wire::SetAttrBits::mode);
    op.mode = 0600;
    ++op.lost_at_version;
    CHECK_ERRC(fs.mutate(op), ok);
    CHECK(fs.attr(fs.lost).mode == (S_IFREG | 0600));
    CHECK_FALSE(fs.is_marked());
}

}  // namespace
}  // namespace lumeofs::metad
