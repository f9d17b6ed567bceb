// SPDX-License-Identifier: Apache-2.0
// A client crashes at every commit of its journal, and no program can tell (J2 to J4).
#include <absl/strings/str_split.h>

#include "tests/unit/handover/journal_fixture.h"
#include "tests/unit/tier.h"

namespace lumeofs::client_test {
namespace {

using Script = void (*)(Crashing&);
using OpenFile = Crashing::File;

void unpack_tree(Crashing& t) {
    const InodeId top = t.mkdir(kRootInode, "top"), sub = t.mkdir(top, "sub");
    t.symlink(top, "symlink");
    const OpenFile small = t.create(top, "small", Crashing::kWrite | OpenMode::kExclusive);
    t.write(small, 0, 100);
    t.preserve(small.ino, 0640, 5 * kSecond);  // gathered
    t.close(small);
    t.preserve(t.save(top, "empty", 0), 0604, 6 * kSecond);  // logged
    t.preserve(t.save(sub, "closed", 200), 0600, 7 * kSecond);
    const OpenFile grown = t.create(sub, "grown");
    t.write(grown, 0, 3'000);
    t.write(grown, 3'000, 3'000);
    t.preserve(grown.ino, 0660, 8 * kSecond);
    t.close(grown);
    t.stat(small.ino);
    t.cluster.run_for(100 * kMillisecond);
    t.save(sub, "chunked", 20'000);
    t.add_xattr(small.ino);
    t.save(kRootInode, "shared", 300);
    t.stat(grown.ino);
    t.preserve(top, 0755, 9 * kSecond);
}

void open_twice(Crashing& t) {
    const InodeId dir = t.mkdir(kRootInode, "dir");
    for (const uint64_t size : {0U, 100U, 6'000U}) {
        for (const bool stays_open : {false, true}) {
            const std::string name = fmt::format("{}-{}", size, stays_open);
            const OpenFile first = t.create(dir, "new", Crashing::kUpdate | OpenMode::kExclusive);
            if (size != 100) t.cluster.run_for(40 * kMillisecond);  // its creation leaves
            if (!stays_open) t.close(first);
            const OpenFile second =
                t.open(first.ino, Crashing::kWrite | (size == 0 ? 0 : OpenMode::kTruncate));
            if (size > 0) t.write(second, 0, size);
            t.close(second);
            t.rename(dir, "new", dir, name);
            t.link(first.ino, dir, name + "b");
            if (stays_open) t.close(first);
            t.preserve(first.ino, 0640, 5 * kSecond);
        }
    }
}

void reserve_new_files(Crashing& t) {
    const InodeId dir = t.mkdir(kRootInode, "dir");
    for (const uint32_t mode : {0U, kFallocateKeepSize}) {
        for (const auto& [reserved, written] :
             {std::pair(300U, 200U), {20'000U, 19'000U}, {20'000U, 5'000U}, {20'000U, 0U}}) {
            const OpenFile file = t.create(dir, fmt::format("{}-{}", mode, written));
            t.fallocate(file, mode, {0, reserved});
            if (written > 0) t.write(file, 0, written);
            t.close(file);
            t.preserve(file.ino, 0640, 5 * kSecond);
        }
    }
}

void move_names(Crashing& t) {
    const InodeId dir = t.mkdir(kRootInode, "dir");
    for (const InodeId in : {dir, kRootInode}) {
        t.save(in, "data", 50);
        const InodeId fresh = t.save(in, "new", in == dir ? 60 : 6'000);
        t.rename(in, "new", in, "data");
        t.link(fresh, in, "second");
        const OpenFile unlinked = t.create(in, "unlinked", Crashing::kUpdate);
        t.write(unlinked, 0, 70);
        t.unlink(in, "unlinked");
        t.write(unlinked, 70, 5'000);
        t.read(unlinked);
        t.close(unlinked);
        t.mkdir(in, "gone");
        t.rmdir(in, "gone");
        t.save(in, "temporary", 80);
        t.unlink(in, "temporary");
    }
    t.rename(dir, "second", kRootInode, "moved");
}

void append_lines(Crashing& t) {
    constexpr uint32_t kAppending = Crashing::kWrite | OpenMode::kAppend;
    const OpenFile log = t.create(kRootInode, "log", kAppending);
    t.write(log, 0, 10);
    t.write(log, 0, 20);
    t.write_elsewhere(log.ino, Bytes(30, 1), kAppending);
    t.write(log, 0, 40);
    t.fsync(log);
    t.write(log, 0, 4'000);
    t.write(log, 0, 50);
    t.close(log);
    for (int i = 0; i < 2; ++i) {
        const OpenFile again = t.open(log.ino, kAppending);
        t.write(again, 0, 60);
        t.cluster.run_for(300 * kMillisecond);
        t.write(again, 0, 70);
        t.close(again);
    }
    const OpenFile stream = t.create(kRootInode, "stream");
    t.write(stream, 0, kMaxIoBytes);  // it leaves at once
    t.write(stream, kMaxIoBytes, 100);
    t.cluster.run_for(50 * kMillisecond);
    t.close(stream);
}

void update_database(Crashing& t) {
    const OpenFile db = t.open(t.save(kRootInode, "db", 30'000));
    const auto note_locks = [&] {
        t.note(fmt::format("locks {} {}", t.is_locked(db.ino, 5), t.is_locked(db.ino, 15)));
    };
    t.lock(db, LockType::write, 0, 19);
    for (uint64_t i = 0; i < 3; ++i) {
        t.write(db, 1'000 * i, 5'000);
        t.write(db, 1'000 * i + 500, 100);
        t.fsync(db, true);
    }
    t.write(db, 29'000, 2'000);
    t.read(db);
    note_locks();
    t.lock(db, LockType::none, 0, 9);
    t.write(db, 100, 100);
    note_locks();
    t.close(db);
    note_locks();
}

// The reader makes the writer keep its lease after a close, as the kernel's pages do.
void rewrite_new_files(Crashing& t) {
    for (const bool writes_on : {false, true}) {
        const OpenFile file = t.create(kRootInode, writes_on ? "a" : "b", Crashing::kUpdate);
        t.write(file, 0, 9'000);
        t.fsync(file, true);
        t.write(file, 0, 12);
        t.fsync(file, true);
        const OpenFile reader = t.open(file.ino, 0);
        t.run("close", file.ino, [=](Vfs& vfs, const Caller& as, StatusDone done) {
            vfs.close_descriptor(as, file.handle, 1, std::move(done));
        });
        if (writes_on) t.write(file, 8'000, 2'000);
        t.close(file);
        t.read(reader);
        t.close(reader);
        t.preserve(file.ino, 0640, 5 * kSecond);
    }
}

void resize_files(Crashing& t) {
    const OpenFile file = t.create(kRootInode, "file", Crashing::kUpdate);
    t.write(file, 0, 90'000);
    t.truncate(file.ino, 80'000);
    t.write(file, 85'000, 100);
    t.fallocate(file, 0, {0, 100'000});
    t.write(file, 8'000, 9'000);
    t.fallocate(file, kFallocatePunchHole | kFallocateKeepSize, {4'096, 8'192});
    t.read(file);
    const OpenFile copy = t.create(kRootInode, "copy"), clone = t.create(kRootInode, "clone");
    t.copy(file, copy, 10, 6'000);
    t.copy(file, clone, 0, 100'000);
    for (const OpenFile one : {copy, clone, file}) t.close(one);
    for (const uint64_t size : {100U, 7'000U}) {
        const std::string name = std::to_string(size);
        const InodeId ino = t.save(kRootInode, name, size);
        const OpenFile emptied = t.open(ino, Crashing::kWrite | OpenMode::kTruncate);
        t.write(emptied, 0, 50);
        t.truncate(ino, 20);
        t.write(emptied, 30, 10);
        t.close(emptied);
        t.close(t.create(kRootInode, name + "b", Crashing::kWrite | OpenMode::kTruncate));
        t.stat(ino);
    }
}

void store_into_mapping(Crashing& t) {
    const OpenFile file = t.open(t.save(kRootInode, "mapped", 20'000));
    t.store(file, 0, 2);
    t.save(kRootInode, "between", 10);
    t.write_page_back();
    t.fsync(file);
    t.store(file, 1, 4);
    t.write(file, 10'000, 100);
    t.fsync(file);
    t.store(file, 2, 6);
    t.note(Crashing::describe(t.contents(file.ino)));
    t.store(file, 3, 8);
    t.mkdir(kRootInode, "dir");
    t.close(file);
}

// The state that should have ended with the program.
std::string leftovers(Crashing& t) {
    if (!t.host.is_serving()) return "it does not serve\n";
    const ClientStatus now = t.status();
    std::string text;
    if (now.session != t.session) text += "another session\n";
    if (t.host.setbacks() + now.late_errors + now.fences.size() + now.marked.size() > 0)
        text += "a loss\n";
    for (const std::string& inode : now.inodes) text += "in use: " + inode + "\n";
    for (const InodeId ino : t.inodes) {
        if (t.cluster.is_open(ino)) text += "open: " + ino.to_string() + "\n";
        if (t.cluster.has_lease(t.session, ino)) text += "leased: " + ino.to_string() + "\n";
    }
    const size_t records = RecordStore::read(t.host.journal().bytes()).records.size();
    if (records != 1) text += fmt::format("{} records beside the session\n", records - 1);
    return text;
}

struct ScriptRun {
    std::string transcript;
    std::string leftovers;
    uint64_t commits = 0;  // without a crash
};

ScriptRun run_script(Script script, bool sole_writer, const std::vector<sim::PlannedCrash>& plans) {
    Crashing t(sole_writer ? deferring(true) : default_mount());
    const uint64_t before = t.host.commits();
    for (const sim::PlannedCrash& plan : plans) t.host.plan(plan);
    script(t);
    t.cluster.run_for(kSecond / 2);
    ScriptRun run;
    run.commits = t.host.commits() - before;
    t.sync();
    t.host.cancel_plans();
    t.stat(kRootInode);
    t.cluster.run_for(12 * kSecond);
    run.leftovers = leftovers(t);
    run.transcript = t.transcript + (t.hangs ? "" : t.tree());
    return run;
}

// "" if there is none.
std::string first_difference(const std::string& found, const std::string& expected) {
    const std::vector<std::string> a = absl::StrSplit(found, '\n');
    const std::vector<std::string> b = absl::StrSplit(expected, '\n');
    const auto [ours, theirs] = std::ranges::mismatch(a, b);
    if (ours == a.end() || theirs == b.end()) return "";  // both end with an empty line
    return *ours + " instead of " + *theirs + "\n";
}

// Some crashes are repeated with a second one at each commit of the replay.
void crash_everywhere(Script script) {
    constexpr uint64_t kReplayCommits = 14;
    const uint64_t stride = short_or_long(29, 1);
    for (const bool sole_writer : {false, true}) {
        const ScriptRun plain = run_script(script, sole_writer, {});
        REQUIRE_MESSAGE(plain.transcript.find("fails") == std::string::npos, plain.transcript);
        REQUIRE(plain.leftovers == "");
        const auto check = [&](const std::vector<sim::PlannedCrash>& plans) {
            std::string crashes = sole_writer ? "sole_writer" : "default";
            for (const sim::PlannedCrash& one : plans)
                crashes += fmt::format(
                    ", {} commit {}", one.is_after_commit ? "after" : "before", one.commits_left);
            CAPTURE(crashes);
            const ScriptRun run = run_script(script, sole_writer, plans);
            CHECK(first_difference(run.transcript, plain.transcript) + run.leftovers == "");
        };
        for (uint64_t point = sole_writer ? 3 % stride : 0; point < 2 * plain.commits;
             point += stride) {
            const sim::PlannedCrash first{point / 2, point % 2 == 1};
            check({first});
            if (point / stride % short_or_long(5, 23) != 3) continue;
            for (uint64_t second = point % stride; second < 2 * kReplayCommits; second += stride)
                check({first, {second / 2, second % 2 == 1}});
        }
    }
}

}  // namespace

TEST_CASE("a crash at any record is invisible: a tree is unpacked") {
    crash_everywhere(unpack_tree);
}
TEST_CASE("a crash at any record is invisible: new files are opened twice") {
    crash_everywhere(open_twice);
}
TEST_CASE("a crash at any record is invisible: new files are reserved") {
    crash_everywhere(reserve_new_files);
}
TEST_CASE("a crash at any record is invisible: names change") { crash_everywhere(move_names); }
TEST_CASE("a crash at any record is invisible: appends") { crash_everywhere(append_lines); }
TEST_CASE("a crash at any record is invisible: overwrites under locks") {
    crash_everywhere(update_database);
}
TEST_CASE("a crash at any record is invisible: commits say which writes follow") {
    crash_everywhere(rewrite_new_files);
}
TEST_CASE("a crash at any record is invisible: sizes, holes and copies") {
    crash_everywhere(resize_files);
}
TEST_CASE("a crash at any record is invisible: a mapping") { crash_everywhere(store_into_mapping); }

}  // namespace lumeofs::client_test
