// SPDX-License-Identifier: Apache-2.0
#include "common/backup/folder.h"

#include "doctest/doctest.h"
#include "tests/support/world/sim_disk.h"

namespace lumeofs::backup {
namespace {

constexpr Nanos kToday = 20'000 * kDay;

Head head_of(Kind kind, int days_old, uint64_t node = 1, uint64_t cluster = 7) {
    const Nanos time = kToday - days_old * kDay;
    return {.kind = kind,
            .cluster_low = cluster,
            .node = NodeId{node},
            .taken_at = time,
            .at = {.time = time}};
}

std::vector<Bytes> parts_of(const Head& head) {
    Encoder encoder;
    return {encoder.head(head),
            encoder.piece(Bytes(300, 1)),
            encoder.piece(Bytes(300, 2)),
            encoder.tail()};
}

struct Folder {
    Result<Stored> add(const std::vector<Bytes>& parts) {
        NewFile file(disk, "/b");
        for (const Bytes& part : parts) LFS_TRY(file.append(part));
        return file.finish();
    }
    Stored add(Kind kind, int days_old, uint64_t node = 1, uint64_t cluster = 7) {
        Head head = head_of(kind, days_old, node, cluster);
        head.at.index = ++index;
        return *add(parts_of(head));
    }
    bool takes(View bytes) {
        REQUIRE(replace_file(disk, "/b/file", bytes).is_ok());
        return read_through(disk, "/b/file").is_ok();
    }
    // "F9 L8": kinds and ages.
    std::string left() {
        std::string text;
        const auto files = list_folder(disk, "/b");
        for (const Stored& one : *files) {
            text += one.head.kind == Kind::full ? " F" : " L";
            text += std::to_string((kToday - one.head.taken_at) / kDay);
        }
        return text.substr(1);
    }

    sim::SimDisk disk;
    uint64_t index = 0;
};

}  // namespace

TEST_CASE("a backup that is cut, flipped or lengthened anywhere is refused") {
    Folder t;
    Bytes bytes = *read_file(t.disk, t.add(Kind::full, 0).path, 10'000);
    REQUIRE(t.takes(bytes));
    for (size_t at = 0; at < bytes.size(); ++at) {
        CHECK(!t.takes(View(bytes).first(at)));
        for (int bit = 0; bit < 8; ++bit) {
            Bytes flipped = bytes;
            flipped[at] ^= static_cast<uint8_t>(1 << bit);
            CHECK(!t.takes(flipped));
        }
    }
    bytes.push_back(0);
    CHECK(!t.takes(bytes));
}

TEST_CASE("pieces that are left out, swapped, or of another backup make no file") {
    Folder t;
    const auto a = parts_of(head_of(Kind::full, 0)), b = parts_of(head_of(Kind::full, 1));
    CHECK(t.add({a[0], a[1], a[3]}).code() == Errc::corrupt);
    CHECK(t.add({a[0], a[2], a[1], a[3]}).code() == Errc::corrupt);
    CHECK(t.add({a[0], a[1], b[2], b[3]}).code() == Errc::corrupt);
    CHECK(t.add({a[0], a[1], a[2]}).code() == Errc::corrupt);
    CHECK(t.disk.files().empty());
}

TEST_CASE("a command that goes beyond its piece is refused") {
    Bytes piece;
    append_command(as_view("abc"), &piece);
    for (size_t size = 1; size < piece.size(); ++size)
        CHECK(!commands_in(View(piece).first(size)).is_ok());
}

TEST_CASE("old backups go, but for the newest ones") {
    Folder t;
    for (const int age : {93, 62, 31}) t.add(Kind::full, age);
    const Stored newest = t.add(Kind::full, 0);
    REQUIRE(prune(t.disk, newest, {30 * kDay, 3}, true).is_ok());
    CHECK(t.left() == "F62 F31 F0");
    REQUIRE(prune(t.disk, newest, {kSecond, 1}, true).is_ok());
    CHECK(t.left() == "F0");
}

TEST_CASE("with logs each time that is to be kept can be restored") {
    Folder t;
    for (const int age : {12, 9, 6, 3}) {
        t.add(Kind::full, age);
        t.add(Kind::log, age - 1);
        t.add(Kind::log, age - 2);
    }
    REQUIRE(prune(t.disk, t.add(Kind::full, 0), {7 * kDay, 1}, true).is_ok());
    CHECK(t.left() == "F9 L8 L7 F6 L5 L4 F3 L2 L1 F0");
}

TEST_CASE("a step of the clock deletes no backup, and those with a wrong time expire too") {
    const struct {
        std::vector<int> ages;  // by the clock, in the order of the backups
        const char* left;
    } rows[] = {
        {{5, 4, 3, 2, 1, 0}, "F3 F2 F1 F0"},
        {{3, 2, 1, 0, -400}, "F3 F2 F1 F0 F-400"},
        {{3, 2, 1, 0, -400, 0, -400, 0}, "F3 F2 F1 F0 F-400 F0 F-400 F0"},
        {{3, 2, 1, 0, 400, 0}, "F3 F2 F1 F0 F400 F0"},
        {{4, -400, 4, 3, 2, 1, 0}, "F3 F2 F1 F0"},
        {{4, 400, 4, 3, 2, 1, 0}, "F3 F2 F1 F0"},
        {{0, -400, -401, -402, -403}, "F-400 F-401 F-402 F-403"},
        {{28, 21, 14, 7, 0}, "F0"},
    };
    for (const auto& row : rows) {
        Folder t;
        for (const int age : row.ages)
            REQUIRE(prune(t.disk, t.add(Kind::full, age), {3 * kDay, 1}, true).is_ok());
        CHECK(t.left() == row.left);
    }
}

TEST_CASE("backups of a history that was rolled back expire too") {
    Folder t;
    t.index = 1'000;
    t.add(Kind::full, 4);
    t.index = 0;
    for (const int age : {3, 2, 1, 0})
        REQUIRE(prune(t.disk, t.add(Kind::full, age), {2 * kDay, 1}, true).is_ok());
    CHECK(t.left() == "F2 F1 F0");
}

TEST_CASE("files of other metads and clusters stay, and those that a person has named") {
    Folder t;
    t.add(Kind::full, 9, 1, 8);
    t.add(Kind::full, 1, 2);
    REQUIRE(t.disk.rename(t.add(Kind::full, 7).path, "/b/before-the-move.lfsbackup").is_ok());
    const std::string left_by_crash = t.add(Kind::full, 6).path;
    REQUIRE(t.disk.rename(left_by_crash, left_by_crash + ".part").is_ok());
    const Stored newest = t.add(Kind::full, 0);
    REQUIRE(prune(t.disk, newest, {kHour, 1}, true).is_ok());
    CHECK(t.left() == "F1 F7 F0 F9");
    CHECK(t.disk.files().size() == 4);
    REQUIRE(prune(t.disk, newest, {kHour, 1}, false).is_ok());
    CHECK(t.left() == "F7 F0 F9");
}

}  // namespace lumeofs::backup
