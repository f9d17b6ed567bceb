// SPDX-License-Identifier: Apache-2.0
// The format of the cluster, and what a metad does with the work of a later release.
#include "metad/namespace/apply/format.h"

#include <fstream>

#include "metad/namespace/records/row_access.h"
#include "metad/namespace/sqlite/db.h"
#include "tests/unit/metad/namespace/fixture.h"

namespace lumeofs::metad {
namespace {

wire::ApplyDirectiveT format_order(uint64_t format) {
    wire::ApplyDirectiveT op;
    op.kind = wire::DirectiveKind::format;
    op.amount = format;
    return op;
}

std::vector<DirectiveRow> stored_rows(Machine& fs) { return all_rows(fs.sm->records()); }

// A later release has a further member in the union.
Bytes command_of_later_release() {
    flatbuffers::FlatBufferBuilder out;
    const auto later = static_cast<wire::CommandOp>(static_cast<int>(wire::CommandOp::MAX) + 1);
    out.Finish(wire::CreateCommand(out, 1, later, wire::CreateApplyAudit(out).Union()));
    return {out.GetBufferPointer(), out.GetBufferPointer() + out.GetSize()};
}

}  // namespace

TEST_CASE("format: it never falls") {
    Cluster fs;
    CHECK(fs.command(format_order(kNewestFormat)).errc == 0);
    CHECK_ERRC(fs.command(format_order(kNewestFormat - 1)), inval);
    wire::ApplyDirectiveT end = format_order(kNewestFormat);
    end.withdraw = true;
    CHECK_ERRC(fs.command(end), inval);
    REQUIRE(stored_rows(fs).size() == 1);
    CHECK(stored_rows(fs)[0].amount == kNewestFormat);
}

TEST_CASE("format: later formats keep the time at which format 1 ended") {
    Cluster fs;
    REQUIRE(fs.command(format_order(1)).errc == 0);
    const Nanos format_1_began = stored_rows(fs).at(0).since;
    SUBCASE("through format 2") { REQUIRE(fs.command(format_order(2)).errc == 0); }
    SUBCASE("past format 2") { REQUIRE(fs.command(format_order(3)).errc == 0); }
    const Nanos format_1_ended = stored_rows(fs).at(0).since;
    CHECK(format_1_ended > format_1_began);
    REQUIRE(fs.command(format_order(kNewestFormat)).errc == 0);
    CHECK(stored_rows(fs).at(0).amount == kNewestFormat);
    CHECK(stored_rows(fs).at(0).since == format_1_ended);
}

TEST_CASE("format: a directive needs the format that introduced its kind") {
    const auto needed_by = [](int kind) {
        wire::ApplyDirectiveT directive;
        directive.kind = static_cast<wire::DirectiveKind>(kind);
        wire::CommandOpUnion op;
        op.Set(std::move(directive));
        return needed_format(op);
    };
    const int last_of_1 = static_cast<int>(wire::DirectiveKind::followed);
    const int last_of_2 = static_cast<int>(wire::DirectiveKind::snapshot_schedule);
    CHECK(needed_by(last_of_1) == 1);
    CHECK(needed_by(last_of_1 + 1) == 2);
    CHECK(needed_by(last_of_2) == 2);
    CHECK(needed_by(last_of_2 + 1) > 2);
}

TEST_CASE("format: an entry of a later release is not passed over, nor is any behind it") {
    const Folder folder;
    StateMachineOptions options;
    options.path = folder.path + "/db";
    options.commands_per_commit = 1;
    Machine fs(options);
    fs.boot();
    wire::ApplyDirectiveT unknown;
    unknown.kind = static_cast<wire::DirectiveKind>(static_cast<int>(wire::DirectiveKind::MAX) + 1);
    const Bytes harmless = fs.encode_command(wire::ApplyCleanupT());
    for (const Bytes& later : {command_of_later_release(),
                               fs.encode_command(unknown),
                               fs.encode_command(format_order(kNewestFormat + 1))}) {
        const LogIndex before = fs.sm->applied();
        const auto replies = fs.sm->apply(LogIndex{before.value + 1}, {later, harmless});
        CHECK(replies.code() == Errc::config);
        CHECK(replies.status().text().find("install the release") != std::string::npos);
        fs.reopen();
        CHECK(fs.sm->applied() == before);
    }
}

TEST_CASE("format: a database with other tables of format 3 is refused at the start") {
    for (const auto& change :
         {std::pair("DROP TABLE young_trash", "TABLE young_trash is missing"),
          std::pair("DROP TABLE rule_class", "TABLE rule_class is missing"),
          std::pair("ALTER TABLE due_walk DROP died", "TABLE due_walk is missing or different")}) {
        const Folder folder;
        StateMachineOptions options;
        options.path = folder.path + "/db";
        Machine fs(options);
        fs.boot();
        REQUIRE(fs.command(format_order(kNewestFormat)).errc == 0);
        fs.reopen();
        fs.sm.reset();
        (*Db::open({options.path, ""}))->exec(change.first);
        const auto opened = StateMachine::open(options);
        REQUIRE(opened.code() == Errc::config);
        CHECK(opened.status().text().find(change.second) != std::string::npos);
    }
}

TEST_CASE("format: a release names the step that is missing") {
    const Release release{"3.0", 2, 3};
    CHECK(release.check_format(2).is_ok());
    CHECK(release.check_format(3).is_ok());
    CHECK(release.check_format(1).text().find("lumeofs upgrade finish") != std::string::npos);
    CHECK(release.check_format(4).text().find("no way back") != std::string::npos);
}

TEST_CASE("format: a later database with other sums is not damaged, a damaged one not later") {
    const Folder folder;
    StateMachineOptions options;
    options.path = folder.path + "/db";
    Machine fs(options);
    fs.boot();
    Bytes start = *(*fs.sm->pin_snapshot())->read(0, Db::kPageBytes);
    CHECK(fs.sm->check_snapshot(start).is_ok());
    const auto open_with = [&](const Bytes& page) {
        fs.sm.reset();
        std::filesystem::remove(options.path + "-wal");
        std::fstream(options.path, std::ios::in | std::ios::out) << as_text(page);
        return StateMachine::open(options).code();
    };
    ++start[63];  // user_version
    Bytes later = start;
    ++later.back();
    CHECK(fs.sm->check_snapshot(later).code() == Errc::config);
    CHECK(open_with(later) == Errc::config);
    CHECK(open_with(start) == Errc::corrupt);
}

}  // namespace lumeofs::metad
