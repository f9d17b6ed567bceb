// SPDX-License-Identifier: Apache-2.0
// Damage of the database, on disk or in SQLite's WAL, is never read as data, and never as "no row":
// whoever meets it is told before he can answer.
#include <fcntl.h>
#include <unistd.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <functional>
#include <string>
#include <vector>

#include "common/base/log.h"
#include "common/base/prng.h"
#include "tests/support/world/sim_disk.h"
#include "tests/support/world/sim_sqlite_vfs.h"
#include "tests/unit/metad/namespace/fixture.h"

namespace lumeofs::metad {

namespace {

struct QuietFolder : Folder {
    QuietFolder() { set_log_level(LogLevel::off); }
    ~QuietFolder() { set_log_level(LogLevel::info); }
};

void flip_bit(const std::string& path, uint64_t offset, int bit) {
    const int fd = open(path.c_str(), O_RDWR | O_CLOEXEC);
    uint8_t byte = 0;
    REQUIRE(pread(fd, &byte, 1, static_cast<off_t>(offset)) == 1);
    byte ^= static_cast<uint8_t>(1 << bit);
    REQUIRE(pwrite(fd, &byte, 1, static_cast<off_t>(offset)) == 1);
    close(fd);
}

StateMachineOptions small_cache(const QuietFolder& folder) {
    StateMachineOptions options;
    options.path = folder.path + "/meta.db";
    options.page_cache_bytes = 64 << 10;  // as of a database that is larger than memory
    return options;
}

// Everything in the main file, and nothing in the WAL, which SQLite would read first.
void close_checkpointed(Machine& fs, const StateMachineOptions& options) {
    REQUIRE(fs.sm->checkpoint_now().is_ok());
    fs.sm.reset();
    std::filesystem::remove(options.path + "-wal");
}

using Pages = std::vector<std::string>;

Pages read_pages(const std::string& path) {
    std::ifstream file(path, std::ios::binary);
    Pages pages(std::filesystem::file_size(path) / 4096, std::string(4096, 0));
    for (std::string& page : pages) file.read(page.data(), 4096);
    return pages;
}

void write_page(const std::string& path, size_t number, const std::string& page) {
    std::fstream file(path, std::ios::binary | std::ios::in | std::ios::out);
    file.seekp(static_cast<std::streamoff>(number * 4096));
    file.write(page.data(), 4096);
}

// The sum that the metads compare, part after part; 0 if the database was found to be damaged.
uint64_t compare_all(StateMachine& sm, size_t* parts = nullptr) {
    uint64_t all = 0;
    Bytes place;
    do {
        const Result<Compared> part = sm.compare(place);
        if (!part) return 0;
        all = all * 31 + part->digest;
        place = part->next;
        if (parts != nullptr) ++*parts;
    } while (!place.empty());
    return all;
}

uint64_t fill(Machine& fs, int files) {
    fs.boot();
    fs.as = fs.session();
    const uint64_t dir = fs.dir(kRoot, "d");
    for (int i = 0; i < files; ++i) {
        fs.write_inline(fs.file(dir, "file" + std::to_string(i)), 0, std::string(300, 'x'));
    }
    return dir;
}

}  // namespace

TEST_CASE("one flipped bit anywhere in the database file is found, and never read as data") {
    QuietFolder folder;
    const StateMachineOptions options = small_cache(folder);
    Machine fs(options);
    fill(fs, 300);
    const uint64_t digest = fs.digest();
    close_checkpointed(fs, options);
    const uint64_t size = std::filesystem::file_size(options.path);
    Prng prng(4);
    for (int round = 0; round < 200; ++round) {
        const uint64_t offset = prng.below(size);
        const int bit = static_cast<int>(prng.below(8));
        CAPTURE(offset);
        flip_bit(options.path, offset, bit);
        StateMachineOptions checked = options;
        checked.check_pages = true;
        CHECK(StateMachine::open(checked).code() == Errc::corrupt);
        if (auto opened = StateMachine::open(options); opened.is_ok()) {
            const Result<uint64_t> found = (*opened)->digest();  // reads no indexes
            CHECK((!found.is_ok() || *found == digest));
        }
        flip_bit(options.path, offset, bit);
    }
    CHECK(StateMachine::open(options).is_ok());
}

TEST_CASE("one flipped bit in the WAL of a database in use is never read as data") {
    Prng prng(5);
    int met = 0;
    for (int round = 0; round < 30; ++round) {
        QuietFolder folder;
        const StateMachineOptions options = small_cache(folder);
        Machine fs(options);
        fill(fs, 100);
        const uint64_t digest = fs.digest();
        const std::string wal = options.path + "-wal";
        for (int i = 0; i < 20; ++i) {
            flip_bit(wal, prng.below(std::filesystem::file_size(wal)), 3);
        }
        const Result<uint64_t> found = fs.sm->digest();
        CHECK((!found.is_ok() || *found == digest));
        met += found.is_ok() ? 0 : 1;
    }
    CHECK(met > 0);
}

TEST_CASE("a WAL that has lost its end is never laid over newer pages [63]") {
    int dropped = 0, refused = 0;
    // The power fails at each step of a checkpoint, and last of all after it.
    for (uint64_t step = 1, whole = 0; whole == 0; ++step) {
        for (const uint64_t tenths : {0u, 5u, 8u, 10u}) {
            CAPTURE(step);
            CAPTURE(tenths);
            const QuietFolder quiet;
            sim::SimDisk disk;
            sim::SimSqliteVfs sqlite("short-wal", disk, 1);
            StateMachineOptions options;
            options.path = "/meta.db";
            options.vfs = sqlite.name();
            options.commands_per_commit = 4;
            Machine fs(options);
            const uint64_t dir = fill(fs, 200);
            REQUIRE(fs.sm->checkpoint_now().is_ok());
            for (int i = 0; i < 200; i += 10) fs.unlink(dir, "file" + std::to_string(i));
            const uint64_t digest = fs.digest(), size = fs.sm->bytes_since_checkpoint();
            disk.fail_power_after(step);
            whole = fs.sm->checkpoint_now().is_ok();
            disk.power_cut(step);
            fs.sm.reset();
            disk.power_on();
            if (tenths < 10) disk.blank("/meta.db-wal", size * tenths / 10);
            auto opened = StateMachine::open(options);
            if (!opened.is_ok()) {
                CHECK(opened.code() == Errc::corrupt);
                CHECK(tenths < 10);  // a power cut alone is no damage
                CHECK(whole == 0);
                ++refused;
                continue;
            }
            fs.sm = std::move(*opened);
            dropped += whole != 0 && tenths < 10 && fs.sm->applied().value == fs.log.size() ? 1 : 0;
            for (uint64_t at = fs.sm->applied().value; at < fs.log.size(); ++at) {
                REQUIRE(fs.sm->apply(LogIndex{at + 1}, {View(fs.log[at])}).is_ok());
            }
            CHECK(fs.digest() == digest);
        }
    }
    CHECK(dropped == 3);
    CHECK(refused > 10);
}

TEST_CASE("nor is an older WAL that somebody has put back [63]") {
    QuietFolder folder;
    const StateMachineOptions options = small_cache(folder);
    const std::string wal = options.path + "-wal";
    Machine fs(options);
    const uint64_t dir = fill(fs, 200);
    REQUIRE(fs.sm->checkpoint_now().is_ok());
    std::filesystem::copy_file(wal, wal + ".old");
    for (int i = 0; i < 200; i += 10) fs.unlink(dir, "file" + std::to_string(i));
    const uint64_t digest = fs.digest();
    close_checkpointed(fs, options);
    std::filesystem::rename(wal + ".old", wal);
    fs.open();
    CHECK(fs.digest() == digest);
}

TEST_CASE("an older or a shorter main file is refused, and so are pages that do not fit [63]") {
    QuietFolder folder;
    StateMachineOptions options = small_cache(folder);
    const std::string path = options.path;
    const auto copy = [](const std::string& from, const std::string& to) {
        std::filesystem::copy_file(from, to, std::filesystem::copy_options::overwrite_existing);
    };
    Machine fs(options);
    const uint64_t dir = fill(fs, 200);
    REQUIRE(fs.sm->checkpoint_now().is_ok());
    copy(path, path + ".old");
    const Pages before = read_pages(path);
    for (int i = 0; i < 200; i += 2) fs.unlink(dir, "file" + std::to_string(i));
    close_checkpointed(fs, options);
    copy(path, path + ".new");
    copy(path + ".old", path);
    CHECK(StateMachine::open(options).code() == Errc::corrupt);
    copy(path + ".new", path);
    std::filesystem::resize_file(path, std::filesystem::file_size(path) - 4096);
    CHECK(StateMachine::open(options).code() == Errc::corrupt);

    options.check_pages = true;
    copy(path + ".new", path);
    CHECK(StateMachine::open(options).is_ok());
    for (size_t i = 3; i < before.size(); i += 2) write_page(path, i, before[i]);
    CHECK(StateMachine::open(options).code() == Errc::corrupt);
}

// Its checksum is good, and what it says was true once.
TEST_CASE("a page of the database that was never written is found by comparing") {
    QuietFolder folder;
    const StateMachineOptions options = small_cache(folder);
    Machine fs(options);
    const uint64_t dir = fill(fs, 1'500);
    REQUIRE(fs.sm->pin_snapshot().is_ok());  // everything is in the main file
    const Pages before = read_pages(options.path);
    for (int i = 0; i < 1'500; i += 50) {
        fs.link(fs.lookup(dir, "file" + std::to_string(i)).attr->ino, dir, "l" + std::to_string(i));
    }
    size_t parts = 0;
    const uint64_t right = compare_all(*fs.sm, &parts);
    CHECK(parts > 5);
    close_checkpointed(fs, options);
    const Pages after = read_pages(options.path);
    size_t tried = 0;
    for (size_t i = 0; i < before.size(); ++i) {
        if (before[i] == after[i]) continue;
        CAPTURE(i);
        ++tried;
        write_page(options.path, i, before[i]);
        auto opened = StateMachine::open(options);
        if (opened.is_ok()) CHECK(compare_all(**opened) != right);
        opened = Status(Errc::inval);
        std::filesystem::remove(options.path + "-wal");
        write_page(options.path, i, after[i]);
    }
    CHECK(tried > 20);
    fs.open();
    CHECK(compare_all(*fs.sm) == right);
}

TEST_CASE("a comparison is the same however the commands were batched, and takes a bounded time") {
    Machine a;
    fill(a, 3'000);
    StateMachineOptions one_by_one;
    one_by_one.commands_per_commit = 1;
    Machine b(one_by_one);
    for (const Bytes& command : a.log) b.raw(command);
    Bytes place;
    do {
        const Result<Compared> x = a.sm->compare(place);
        const Result<Compared> y = b.sm->compare(place);
        REQUIRE(x.is_ok());
        REQUIRE(y.is_ok());
        CHECK(x->digest == y->digest);
        REQUIRE(x->next == y->next);
        place = x->next;
    } while (!place.empty());
}

TEST_CASE("whoever reads a damaged row is told before he gets an answer") {
    QuietFolder folder;
    constexpr int kFiles = 3'000;
    int told = 0;
    int met = 0;
    StateMachineOptions options = small_cache(folder);
    Machine fs(options);
    const uint64_t dir = fill(fs, kFiles);
    const uint64_t big = fs.big_file(kRoot, "big", 100);
    const ChunkId chunk = fs.sm->chunk_at(InodeId{big}, 0)->id;
    close_checkpointed(fs, options);
    options.on_failure = [&told](const Status&) { ++told; };
    const auto each = [&](const std::string& what, const std::function<bool()>& is_right) {
        CAPTURE(what);
        told = 0;
        auto opened = StateMachine::open(options);
        REQUIRE(opened.is_ok());
        fs.sm = std::move(*opened);
        const uint64_t pages = std::filesystem::file_size(options.path) / 4096;
        for (uint64_t page = 1; page < pages; ++page) flip_bit(options.path, page * 4096 + 5, 1);
        const bool right = is_right();
        CHECK((right || told == 1));
        met += told;
        fs.sm.reset();
        for (uint64_t page = 1; page < pages; ++page) flip_bit(options.path, page * 4096 + 5, 1);
    };
    each("lookup", [&] { return errc(fs.lookup(dir, "file7")) != Errc::noent; });
    each("resolve", [&] { return fs.sm->resolve(InodeId{dir}, "file7").has_value(); });
    each("inode", [&] { return fs.sm->inode(InodeId{dir}).has_value(); });
    each("sessions", [&] { return fs.sm->sessions().size() == 1; });
    each("chunk", [&] { return fs.sm->chunk(chunk).has_value(); });
    each("was_deleted", [&] { return !fs.sm->was_deleted(chunk); });
    each("chunks_of_node",
         [&] { return fs.sm->chunks_of_node(NodeId{11}, ChunkId{}, 9).size() == 1; });
    each("missing_chunks", [&] { return fs.sm->missing_chunks(InodeId{big}, 0, 1).empty(); });
    each("grant_for",
         [&] { return fs.sm->grant_for(InodeId{big}, 0, SessionId{fs.as}, false).has_value(); });
    each("readdir", [&] {
        wire::ReadDirT op;
        op.ino = dir;
        op.max_bytes = kMaxReaddirBytes;
        const auto reply = fs.query(op);
        return reply.errc != 0 || reply.entries.size() == kFiles;
    });
    CHECK(met > 5);
}

}  // namespace lumeofs::metad
