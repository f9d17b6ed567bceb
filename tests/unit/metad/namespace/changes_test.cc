// SPDX-License-Identifier: Apache-2.0
// The change log in the state machine: its records, bounds, cursors and index.
#include "metad/namespace/changes/changes.h"

#include "common/base/release.h"
#include "metad/namespace/records/cluster.h"
#include "tests/support/world/logged_tree.h"
#include "tests/unit/metad/namespace/cold_replica.h"
#include "tests/unit/metad/namespace/random_trees.h"
#include "tests/unit/tier.h"

namespace lumeofs::metad {
namespace {

using ChangeLines = std::vector<std::string>;

struct LoggedChanges : RandomTrees {
    explicit LoggedChanges(uint64_t seed = 0) : RandomTrees(seed) {
        REQUIRE(command(record::Format{kNewestFormat}.save()).errc == 0);
        keep(kDay);
        cursor = sm->change_log_end();
    }
    ~LoggedChanges() { check(); }
    using RandomTrees::any_inode;
    using RandomTrees::any_name;
    using RandomTrees::change;

    void keep(Nanos time, uint64_t bytes = 1'024 * kMiB) {
        REQUIRE(command(record::ChangeRetention{time, bytes}.save()).errc == 0);
    }
    std::vector<ChangeRow> read_all(ChangeQuery query) {
        std::vector<ChangeRow> rows;
        for (ChangePage page; !page.is_at_end; query.after = page.next) {
            page = sm->read_changes(query);
            rows.insert(rows.end(), page.rows.begin(), page.rows.end());
        }
        return rows;
    }
    static ChangeLines lines(const std::vector<ChangeRow>& rows) {
        ChangeLines found;
        for (const ChangeRow& row : rows) {
            std::string& line = found.emplace_back(wire::EnumNameChangeKind(row.kind));
            if (row.kind == wire::ChangeKind::renamed)
                line += " " + (row.old_place ? row.old_place->path : "?");
            if (row.kind != wire::ChangeKind::gap)
                line += " " + (row.place ? row.place->path : "?");
            if (row.replaced) line += row.is_exchange ? " exchanged" : " replaced";
        }
        return found;
    }
    // Since the last call.
    std::string news(InodeId root = kRootInode, const std::string& path = "") {
        const auto after = std::exchange(cursor, sm->change_log_end());
        return fmt::format("{}", fmt::join(lines(read_all({root, path, after})), ", "));
    }
    void create_files(uint64_t parent, uint64_t count) {
        for (uint64_t i = 0; i < count; ++i) file(parent, std::to_string(++files));
    }
    wire::MetaReplyT closed(uint64_t ino, uint32_t uid) {
        wire::ClosedT op;
        op.files.emplace_back(ino, uid);
        return mutate(op);
    }

    ChangeCursor cursor;
    uint64_t files = 0;
};

TEST_CASE_FIXTURE(LoggedChanges, "change log: each operation gives its records") {
    const uint64_t d = dir(kRoot, "d"), f = file(d, "f");
    CHECK(news() == "added /d, added /d/f");
    write_inline(f, 0, "text");
    closed(f, 7);
    set(f, "user.a", "1");
    set(kRoot, "user.a", "1");
    CHECK(news() == "written /d/f, closed /d/f, attributes /d/f, attributes ");
    wire::SetAttrT times;
    times.ino = d;
    times.valid = static_cast<uint32_t>(wire::SetAttrBits::mtime);
    mutate(times);
    link(f, kRoot, "g");
    truncate(f, 1);
    CHECK(news() == "attributes /d, added /g, written /g, written /d/f");
    file(d, "h");
    rename(d, "h", kRoot, "g");
    rename(kRoot, "d", kRoot, "g", wire::kRenameExchange);
    unlink(d, "f");
    CHECK(news() == "added /d/h, renamed /d/h /g replaced, renamed /d /g exchanged, removed /g/f");
    rename(kRoot, "d", kRoot, "w", wire::kRenameWhiteout);
    CHECK(news() == "renamed /d /w, added /d");
    take(kRoot, "snapshot");
    drop(kRoot, "snapshot");
    clean_all();
    CHECK(news() == "");
}

TEST_CASE_FIXTURE(LoggedChanges,
                  "change log: a conditional replacement is removed, added, closed") {
    file(kRoot, "object");
    news();
    wire::ChangeEntryT put;
    put.parent = kRoot;
    put.name = "object";
    put.mode = S_IFREG | 0644;
    put.data = put.label = {1};
    REQUIRE(mutate(put).errc == 0);
    CHECK(news() == "removed /object replaced, added /object, closed /object");
}

TEST_CASE_FIXTURE(LoggedChanges, "change log: a failed or repeated request adds no record") {
    file(kRoot, "a");
    raw(Bytes(log.back()));
    CHECK_ERRC(make(kRoot, "a", S_IFDIR), exist);
    CHECK_ERRC(unlink(kRoot, "b"), noent);
    CHECK(news() == "added /a");
}

TEST_CASE_FIXTURE(LoggedChanges, "change log: authors, also of the trash after the log has ended") {
    set(kRoot, kTrashName, "1d");
    caller.uid = 1000;
    const uint64_t f = file(kRoot, "f");
    write_inline(f, 0, "text");
    closed(f, 1001);
    closed(f, UINT32_MAX);
    caller.uid = 1002;
    unlink(kRoot, "f");
    std::vector<int64_t> users;
    for (const ChangeRow& row : read_all({.path = "/f"})) {
        users.push_back(row.author.uid ? int64_t{*row.author.uid} : -1);
        CHECK(row.author.host == "host");
        CHECK(row.author.session.value == as);
    }
    CHECK(users == std::vector<int64_t>{1000, -1, 1001, -1, 1002});
    CHECK(lines(read_all({.uid = 1002})) == ChangeLines{"removed /f"});

    command(record::ChangeRetention().erase());
    clean_all();
    const TrashRow entry = trash().at(0);
    CHECK(sm->trash_author(entry.entry).value_or(ChangeAuthor()).uid == 1002);
    caller.uid = 0;
    REQUIRE(restore(entry).errc == 0);
    CHECK_FALSE(sm->trash_author(entry.entry));
}

TEST_CASE_FIXTURE(LoggedChanges, "change log: a busy file keeps one record, and it is the newest") {
    const uint64_t f = file(kRoot, "f");
    for (uint64_t i = 0; i < short_or_long(300, 100'000); ++i) {
        news();
        truncate(f, i + 1);
        log.clear();
        REQUIRE(news(kRootInode, "/f") == "written /f");
    }
    CHECK(lines(read_all({})) == ChangeLines{"added /f", "written /f"});
    CHECK(sm->change_log_head().bytes < 300);
    as = session(2);
    truncate(f, 0);
    CHECK(read_all({}).size() == 3);
}

TEST_CASE_FIXTURE(LoggedChanges, "change log: a subtree sees one side of a rename") {
    const uint64_t in = dir(kRoot, "in"), out = dir(kRoot, "out"), moved = dir(out, "secret");
    file(moved, "old");
    rename(out, "secret", in, "d");
    file(moved, "new");
    file(out, "x");
    rename(in, "d", out, "x", wire::kRenameExchange);
    rename(out, "x", in, "d", wire::kRenameExchange);
    file(in, "f");
    file(out, "y");
    rename(in, "f", out, "y");
    rename(kRoot, "in", kRoot, "elsewhere");
    set(in, "user.a", "1");
    CHECK(news(InodeId{in}) ==
          "renamed ? /d, added /d/new, renamed ? /d replaced, renamed ? /d replaced, added /f, "
          "renamed /f ?, attributes ");
    CHECK(lines(read_all({.root = InodeId{in}, .below = InodeId{moved}})) ==
          ChangeLines{"added /new"});
    CHECK(lines(read_all({.path = "/in/f"})) ==
          ChangeLines{"added /in/f", "renamed /in/f /out/y replaced", "renamed /in /elsewhere"});
}

TEST_CASE_FIXTURE(LoggedChanges, "change log: a cursor that has missed records gets a gap") {
    file(kRoot, "old");
    SUBCASE("they have expired") {
        clock += kDay + kSecond;
        file(kRoot, "new");
        clean_all();
        CHECK(sm->change_log_head().early_time == 0);
        CHECK(lines(read_all({.since = 1})) == ChangeLines{"gap", "added /new"});
        CHECK(lines(read_all({.since = clock - kHour})) == ChangeLines{"added /new"});
    }
    SUBCASE("the disks were full") {
        wire::ApplyCleanupT op;
        op.changes_bytes = 0;
        command(op);
        CHECK(sm->change_log_head().lacked_space);
        file(kRoot, "new");
    }
    SUBCASE("the log was off") {
        command(record::ChangeRetention().erase());
        cursor = sm->change_log_end();
        file(kRoot, "unseen");
        keep(kDay);
        file(kRoot, "new");
        clean_all();
        CHECK(sm->change_log_head().bytes < 100);
        CHECK(lines(read_all({.since = 1})) == ChangeLines{"gap", "added /new"});
    }
    SUBCASE("the metadata was restored") {
        cursor.number += 2;  // in the history that was discarded
        wire::ApplyBootstrapT op;
        op.cluster_id_high = 7;
        op.cluster_id_low = 8;
        op.generation = op.default_replicas = op.min_write_replicas = 1;
        REQUIRE(command(op).errc == 0);
        file(kRoot, "new");
        CHECK(lines(read_all({})) == ChangeLines{"added /old", "gap", "added /new"});
    }
    CHECK(news() == "gap, added /new");
    CHECK(news() == "");
}

TEST_CASE_FIXTURE(LoggedChanges, "change log: its bound drops records and refuses no change") {
    keep(kDay, 16'000);
    create_files(kRoot, 600);
    CHECK(sm->change_log_head().bytes < 16'200);
    CHECK(sm->change_log_head().early_time != 0);
    CHECK(news().starts_with("gap, added /"));
    CHECK(read_all({}).back().place->path == "/600");
    keep(kDay, 1);
    clean_all();
    CHECK(sm->change_log_head().bytes == 0);
    CHECK(news() == "");
}

TEST_CASE_FIXTURE(LoggedChanges,
                  "change log: beyond the limits of a record, its subtree has a gap") {
    const uint64_t top = dir(kRoot, "top"), other = dir(kRoot, "other");
    const uint64_t a = dir(top, "a"), b = dir(top, "b"), f = file(a, "f");
    for (uint32_t i = 1; i < kLinksRecordedMax; ++i) link(f, b, std::to_string(i));
    cursor = sm->change_log_end();
    truncate(f, 1);
    CHECK(read_all({.after = cursor}).size() == kLinksRecordedMax);
    link(f, b, "more");
    news();
    truncate(f, 2);
    truncate(f, 3);
    CHECK(lines(read_all({kRootInode, "/top/b", cursor})) == ChangeLines{"gap"});
    CHECK(news(InodeId{top}) == "gap, written /a/f");

    uint64_t deep = top;
    for (size_t bytes = 0; bytes < kRecordedPathBytesMax; bytes += kMaxNameBytes + 1)
        deep = dir(deep, std::string(kMaxNameBytes, 'x'));
    news();
    file(deep, "f");
    CHECK(lines(read_all({kRootInode, "/top", cursor})) == ChangeLines{"gap"});
    CHECK(news(InodeId{deep}) == "gap");
    CHECK(lines(read_all({InodeId{other}})).empty());
    CHECK(lines(read_all({kRootInode, "/other"})) == ChangeLines{"added /other"});
}

TEST_CASE_FIXTURE(LoggedChanges, "change log: one command records a bounded amount") {
    const uint64_t f = file(kRoot, "f");
    for (uint32_t i = 1; i < kLinksRecordedMax; ++i) link(f, kRoot, std::to_string(i));
    cursor = sm->change_log_end();
    wire::ClosedT closes;
    for (uint32_t uid = 0; uid < kMaxClosedPerRequest; ++uid) closes.files.emplace_back(f, uid);
    REQUIRE(mutate(closes).errc == 0);
    const std::vector<ChangeRow> rows = read_all({.after = cursor});
    CHECK(rows.size() < 5'000);
    CHECK(rows.back().author.uid == kMaxClosedPerRequest - 1);

    wire::ApplyMutationT apply = mutation(wire::TouchT());
    apply.mutation->batch = std::make_unique<wire::BatchT>();
    for (uint32_t mode = 0; mode < kMaxOpsPerBatch; ++mode) {
        wire::SetAttrT set;
        set.ino = f;
        set.valid = static_cast<uint32_t>(wire::SetAttrBits::mode);
        set.mode = mode;
        auto& op = *apply.mutation->batch->ops.emplace_back(std::make_unique<wire::LoggedOpT>());
        op.op.Set(set);
        op.caller = std::make_unique<wire::CallerT>();
    }
    cursor = sm->change_log_end();
    const uint64_t applied = command(std::move(apply)).changes;
    CHECK(applied < 20);
    CHECK(sm->change_log_end().number - cursor.number == applied * kLinksRecordedMax);
}

TEST_CASE_FIXTURE(LoggedChanges, "change log: changes through each hard link take linear space") {
    constexpr size_t kFiles = 3, kNames = 70;
    std::vector<uint64_t> inodes;
    for (size_t i = 0; i < kFiles; ++i) inodes.push_back(file(kRoot, fmt::format("{}-0", i)));
    for (size_t name = 1; name < kNames; ++name) {
        for (size_t i = 0; i < kFiles; ++i) {
            link(inodes[i], kRoot, fmt::format("{}-{}", i, name));
            cursor = sm->change_log_end();
            truncate(inodes[i], name);
            set(inodes[i], "user.a", std::to_string(name));
            closed(inodes[i], 7);
            REQUIRE(read_all({.after = cursor}).size() == 3 * (name + 1));
        }
    }
    CHECK(read_all({}).size() == 4 * kFiles * kNames);
    CHECK(lines(read_all({.path = "/1-5"})) ==
          ChangeLines{"added /1-5", "written /1-5", "attributes /1-5", "closed /1-5"});

    for (size_t name = 1; name < kNames; ++name) {
        set(inodes[1], "user.a", "x");
        unlink(kRoot, fmt::format("1-{}", name));
    }
    CHECK(read_all({}).size() == 4 * kFiles * kNames + kNames - 1);
    CHECK(lines(read_all({.path = "/1-5"})) ==
          ChangeLines{
              "added /1-5", "written /1-5", "closed /1-5", "attributes /1-5", "removed /1-5"});
    keep(kDay, 1);
    clean_all();
    CHECK(sm->change_log_head().bytes == 0);
}

TEST_CASE_FIXTURE(LoggedChanges, "change log: the records of a hard link keep each author") {
    const uint64_t f = file(kRoot, "f");
    link(f, kRoot, "g");
    news();
    for (const uint32_t uid : {1U, 2U, 1U, 2U}) closed(f, uid);
    as = session(2);
    closed(f, 1);
    std::vector<uint32_t> users;
    for (const ChangeRow& row : read_all({kRootInode, "/g", cursor}))
        users.push_back(*row.author.uid);
    CHECK(users == std::vector<uint32_t>{1, 2, 1});
}

TEST_CASE_FIXTURE(LoggedChanges, "change log: too many interrupted overwrites give a gap") {
    uint64_t deep = kRoot;
    for (int i = 0; i < 60; ++i) deep = dir(deep, std::string(kMaxNameBytes, 'x'));
    for (int i = 0; i < 30; ++i)
        REQUIRE(commit(big_file(deep, std::to_string(i), 9'000), 0).errc == 0);
    cursor = sm->change_log_end();
    REQUIRE(end(as).errc == 0);
    const std::vector<ChangeRow> rows = read_all({.after = cursor});
    REQUIRE(rows.size() > 1);
    CHECK(rows.size() < 30);
    CHECK(rows.front().kind == wire::ChangeKind::written);
    CHECK(rows.back().kind == wire::ChangeKind::gap);
    CHECK(sm->overwritten_files({}, 1).empty());
}

TEST_CASE("change log: format 4 has no merged links, interrupted overwrites or replacements") {
    for (const uint32_t format : {4U, 5U}) {
        CAPTURE(format);
        Machine machine;
        machine.boot();
        machine.as = machine.session();
        machine.command(record::Format{format}.save());
        machine.command(record::ChangeRetention{kDay, kMiB}.save());
        const uint64_t f = machine.file(kRoot, "f");
        machine.link(f, kRoot, "g");
        const ChangeCursor start = machine.sm->change_log_end();
        wire::ClosedT close;
        close.files.emplace_back(f, 7);
        for (int i = 0; i < 2; ++i) machine.mutate(close);
        CHECK(machine.sm->read_changes({.after = start}).rows.size() == (format == 4 ? 4 : 2));

        machine.truncate(f, kChunkSize);
        REQUIRE(machine.commit(f, 0).attr->flags == InodeFlags::kOverwriting);
        const ChangeCursor announced = machine.sm->change_log_end();
        machine.end(machine.as);
        CHECK(machine.sm->read_changes({.after = announced}).rows.size() == (format == 4 ? 0 : 2));

        wire::ChangeEntryT put;
        put.parent = kRoot;
        put.name = "g";
        put.mode = S_IFREG | 0644;
        machine.as = machine.session();
        const ChangeCursor before = machine.sm->change_log_end();
        REQUIRE(machine.mutate(put).errc == 0);
        CHECK(machine.sm->read_changes({.after = before}).rows.at(0).replaced ==
              InodeId{format == 4 ? 0 : f});
    }
}

TEST_CASE_FIXTURE(LoggedChanges, "change log: a read costs the same among ten times the records") {
    const uint64_t watched = dir(kRoot, "watched"), other = dir(kRoot, "other");
    const auto rows_read = [&](uint64_t others_per_change) {
        cursor = sm->change_log_end();
        for (int i = 0; i < 5; ++i) {
            create_files(watched, 1);
            create_files(other, others_per_change);
        }
        const uint64_t before = sm->rows_read();
        CHECK(read_all({kRootInode, "/watched", cursor}).size() == 5);
        CHECK(read_all({InodeId{watched}, "", cursor}).size() == 5);
        return sm->rows_read() - before;
    };
    // At most the unindexed last block, and a few rows for each change.
    for (const uint64_t others : {64u, 640u}) CHECK(rows_read(others) < 2 * (64 + 5 * 4));
}

TEST_CASE("change log: random changes give the tree, on any metad, and the index finds them") {
    for (uint64_t seed = 0; seed < short_or_long(2, 12); ++seed) {
        CAPTURE(seed);
        LoggedChanges model(seed);
        if (seed % 2 == 1) model.keep(kDay, 24'000);
        ColdReplica cold(seed);
        sim::LoggedTree tree;
        for (int step = 0; step < 1'200; ++step) {
            model.change();
            const auto after = std::exchange(model.cursor, model.sm->change_log_end());
            for (const ChangeRow& row : model.read_all({.after = after}))
                REQUIRE(tree.apply(row) == "");
            if (step % 20 != 0) continue;
            REQUIRE(tree.compare(*sim::LoggedTree::scan(*model.sm)) == "");
            cold.follow(model.log);
            cold.make_cold();
        }
        cold.follow(model.log);
        CHECK(*cold.state->digest() == model.digest());

        const std::vector<ChangeRow> all = model.read_all({});
        REQUIRE(all.size() > ChangeTable::kBlockRecords);
        CHECK((model.sm->change_log_head().early_time != 0) == (seed % 2 == 1));
        for (size_t i = 0; i < 20; ++i) {
            std::string path;
            for (size_t depth = 0; depth <= i % 3; ++depth) path += "/" + model.any_name();
            const InodeId top{model.any_inode(true)};
            std::vector<uint64_t> at_path, below_top;
            for (const ChangeRow& row : all) {
                bool is_at_path = false;
                bool is_below = top == kRootInode ||
                                (row.ino == top && row.kind == wire::ChangeKind::attributes);
                for (const auto& place : {row.place, row.old_place}) {
                    if (!place) continue;
                    is_at_path |=
                        (place->path + "/").starts_with(path + "/") ||
                        (row.old_place && (row.type == DT_DIR || row.replaced_type == DT_DIR) &&
                         path.starts_with(place->path + "/"));
                    is_below |= std::ranges::count(place->chain, top) != 0;
                }
                if (is_at_path) at_path.push_back(row.number);
                if (is_below) below_top.push_back(row.number);
            }
            const auto numbers = [&](ChangeQuery query) {
                query.limit = 1 + i * i;
                query.backwards = i % 2 == 1;
                std::vector<uint64_t> found;
                for (const ChangeRow& row : model.read_all(query)) found.push_back(row.number);
                if (query.backwards) std::ranges::reverse(found);
                return found;
            };
            CHECK(numbers({kRootInode, path}) == at_path);
            CHECK(numbers({top}) == below_top);
        }
    }
}

TEST_CASE("change log: it needs format 4, and survives a restart") {
    Folder folder;
    StateMachineOptions options;
    options.path = folder.path + "/db";
    Machine machine(options);
    machine.boot();
    machine.as = machine.session();
    const record::ChangeRetention day{kDay, kMiB};
    CHECK_ERRC(machine.command(day.save()), inval);
    machine.command(record::Format{kNewestFormat}.save());
    CHECK_FALSE(machine.make(kRoot, "unseen", S_IFREG).logs_changes);
    CHECK_ERRC(machine.command(day.save()), ok);
    CHECK(machine.make(kRoot, "a", S_IFREG).logs_changes);
    machine.reopen();
    machine.file(kRoot, "b");
    CHECK(LoggedChanges::lines(machine.sm->read_changes({}).rows) ==
          ChangeLines{"added /a", "added /b"});
}

}  // namespace
}  // namespace lumeofs::metad
