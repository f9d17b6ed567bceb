// SPDX-License-Identifier: Apache-2.0
// The memory of the journal against a model, and its readers against damage (J1, J5).
#include "client/journal/record_store.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <map>

#include "client/journal/journal_contents.h"
#include "common/wire/codec.h"
#include "tests/support/world/journal_memory.h"
#include "tests/unit/tier.h"

namespace lumeofs::client {
namespace {

constexpr size_t kSegmentBytes = 1'024 * (RecordStore::kBlockBytes + 4);
constexpr size_t kStoreHeaderBytes = 64;

Bytes random_bytes(Prng& random, size_t size) {
    Bytes bytes(size);
    for (uint8_t& byte : bytes) byte = static_cast<uint8_t>(random.next());
    return bytes;
}

bool has_records(const RecordStore::Contents& contents, const std::vector<Bytes>& expected) {
    return std::ranges::equal(contents.records, expected, [](const Buffer& a, const Bytes& b) {
        return std::ranges::equal(a.view(), b);
    });
}

// It reads the memory after every step, and inside every commit.
struct ModelledStore {
    explicit ModelledStore(uint64_t seed, size_t segments = 2)
        : random(seed),
          memory(
              std::make_shared<sim::JournalMemory>(kStoreHeaderBytes + segments * kSegmentBytes)),
          store(memory->for_store([this] { check(); })) {}

    void check() const {
        const RecordStore::Contents contents = RecordStore::read(memory->bytes());
        REQUIRE(contents.is_whole);
        REQUIRE(has_records(contents, committed));
    }
    void change() {
        if (live.size() > random.below(24)) {
            const auto victim = live.begin() + static_cast<ptrdiff_t>(random.below(live.size()));
            store.erase(victim->first);
            live.erase(victim);
            return;
        }
        const size_t most = random.chance(1, 8) ? 9'000 : 600;
        const Bytes bytes = random_bytes(random, random.between(1, most));
        const size_t split = random.below(bytes.size() + 1);
        live.emplace_back(store.add(View(bytes).first(split), View(bytes).subspan(split)), bytes);
    }
    void transact(int depth = 0) {
        const uint64_t steps = random.below(5);
        if (steps == 0) return change();
        store.begin();
        for (uint64_t i = 0; i < steps; ++i) {
            depth < 2 && random.chance(1, 6) ? transact(depth + 1) : change();
            check();
        }
        store.commit();
    }
    void run(uint64_t transactions) {
        for (uint64_t i = 0; i < transactions; ++i) {
            transact();
            committed.clear();
            for (const auto& [id, bytes] : live) committed.push_back(bytes);
            check();
        }
    }

    Prng random;
    std::shared_ptr<sim::JournalMemory> memory;
    std::vector<std::pair<RecordStore::Id, Bytes>> live;
    std::vector<Bytes> committed;
    RecordStore store;
};

// A journal with each kind of record.
struct SampleJournal {
    SampleJournal() {
        record(wire::JournalKind::session).session = std::make_unique<wire::SavedSessionT>();
        wire::JournalRecordT& file = record(wire::JournalKind::file);
        file.file = std::make_unique<wire::JournalFileT>();
        file.file->attr = std::make_unique<wire::AttrT>();
        record(wire::JournalKind::write, Bytes(700, 1)).offset = 5;
        record(wire::JournalKind::sent, wire::encode<wire::Mutation>(wire::MutationT()));
        record(wire::JournalKind::logged, logged_mkdir()).position = 4;
        record(wire::JournalKind::logged, logged_mkdir()).position = 5;
        record(wire::JournalKind::lock).lock = std::make_unique<wire::SavedLockT>();
        record(wire::JournalKind::outcome).request = 9;
        record(wire::JournalKind::output).data_version = 3;
    }
    static Bytes logged_mkdir() {
        wire::MutationT mutation;
        mutation.batch = std::make_unique<wire::BatchT>();
        mutation.batch->seen.emplace_back(1, 1);
        wire::LoggedOpT& logged = wire::append(mutation.batch->ops);
        logged.caller = std::make_unique<wire::CallerT>();
        logged.op.Set(wire::MakeT());
        return wire::encode<wire::Mutation>(mutation);
    }
    wire::JournalRecordT& record(wire::JournalKind kind, Bytes data = {}) {
        wire::JournalRecordT& added = records.emplace_back(wire::JournalRecordT(), data).first;
        added.kind = kind;
        added.ino = 7;
        return added;
    }
    Bytes memory(const std::function<void(Bytes&)>& edit = [](Bytes&) {}) const {
        Bytes bytes(kStoreHeaderBytes + kSegmentBytes);
        RecordStore store({bytes});
        flatbuffers::FlatBufferBuilder builder;
        for (const auto& [head, data] : records) {
            const View encoded = wire::encode_journal_record(head, builder);
            Bytes all(encoded.begin(), encoded.end());
            all.insert(all.end(), data.begin(), data.end());
            edit(all);
            store.add(all);
        }
        return bytes;
    }
    JournalContents read() const {
        Bytes bytes = memory();
        return JournalContents::read(bytes, false);
    }

    std::vector<std::pair<wire::JournalRecordT, Bytes>> records;
};

}  // namespace

TEST_CASE("a record store reads as its last commit at every moment (J1)") {
    for (uint64_t seed = 1; seed <= short_or_long(4, 100); ++seed) {
        CAPTURE(seed);
        ModelledStore(seed).run(300);
    }
}

TEST_CASE("a changed byte of a record store is harmless or noticed (J1)") {
    for (uint64_t seed = 1; seed <= short_or_long(12, 200); ++seed) {
        CAPTURE(seed);
        ModelledStore t(seed, 1);
        t.run(seed % 30 + 1);
        const MutableView bytes = t.memory->bytes();
        const auto damage = [&](size_t at, uint64_t mask) {
            CAPTURE(at);
            CAPTURE(mask);
            bytes[at] ^= static_cast<uint8_t>(mask);
            const RecordStore::Contents contents = RecordStore::read(bytes);
            REQUIRE((!contents.is_whole || has_records(contents, t.committed)));
            bytes[at] ^= static_cast<uint8_t>(mask);
        };
        for (size_t bit = 0; bit < 8 * (kStoreHeaderBytes + 64); ++bit)
            damage(bit / 8, 1U << bit % 8);
        for (int i = 0; i < 1'000; ++i)
            damage(t.random.below(16'384), t.random.between(1, UINT8_MAX));
    }
}

TEST_CASE("random memory of any size is no journal (J1)") {
    Prng random(1);
    for (uint64_t round = 0; round < short_or_long(60, 3'000); ++round) {
        CAPTURE(round);
        Bytes bytes = random_bytes(random, random.below(round % 2 == 0 ? 200 : 2 * kSegmentBytes));
        // Small numbers pass more checks.
        for (size_t i = 0; round % 3 == 0 && i < bytes.size(); ++i)
            bytes[i] &= i % 4 == 3 ? uint8_t{0x80} : uint8_t{1};
        CHECK_FALSE(RecordStore::read(bytes).is_whole);
        CHECK_FALSE(JournalContents::read(bytes, false).can_continue());
    }
}

TEST_CASE("a record store releases unused memory, and keeps its records") {
    ModelledStore t(1, 64);
    t.run(20);
    const Bytes large(100'000, 1);
    for (int round = 0; round < 2; ++round) {
        std::vector<RecordStore::Id> ids(140);
        t.store.begin();
        for (RecordStore::Id& id : ids) id = t.store.add(large);
        for (const RecordStore::Id id : ids) t.store.erase(id);
        t.store.commit();
        REQUIRE(t.memory->reserved_bytes() > ids.size() * large.size());
        t.store.trim();
        CHECK(t.memory->reserved_bytes() < 4 * kSegmentBytes);
        t.run(100);
    }
}

TEST_CASE("a record store reads as damaged while it lacks a record, with the others (J1)") {
    Bytes bytes(kStoreHeaderBytes + 2 * kSegmentBytes);
    RecordMemory memory{bytes};
    size_t fitting = 5;
    SUBCASE("its memory ends") {}
    SUBCASE("it cannot reserve more") {
        memory.reserve = [calls = 0](MutableView) mutable { return ++calls <= 2; };
        fitting = 2;
    }
    RecordStore store(memory);
    const Bytes record(100'000, 1);
    std::vector<RecordStore::Id> ids;
    while (!store.has_missing()) ids.push_back(store.add(record));
    REQUIRE(ids.size() == fitting + 1);
    store.erase(ids.front());
    CHECK_FALSE(RecordStore::read(bytes).is_whole);
    CHECK(has_records(RecordStore::read(bytes), std::vector(fitting - 1, record)));
    store.begin();
    store.erase(ids.back());
    CHECK(store.add(record) != RecordStore::kMissing);
    CHECK_FALSE(RecordStore::read(bytes).is_whole);
    store.commit();
    CHECK(RecordStore::read(bytes).is_whole);
    CHECK(has_records(RecordStore::read(bytes), std::vector(fitting, record)));
}

TEST_CASE("a journal is continued only if its records fit together (J5)") {
    SampleJournal sample;
    const JournalContents whole = sample.read();
    REQUIRE(whole.can_continue());
    CHECK(whole.files.at(InodeId{7}).writes.at(0).data.size() == 700);
    CHECK(whole.sent.size() + whole.log.size() + whole.locks.size() + whole.outcomes.size() == 5);
    auto& records = sample.records;
    SUBCASE("no session") { records.erase(records.begin()); }
    SUBCASE("a write without its file") { records.erase(records.begin() + 1); }
    SUBCASE("a file without attributes") { records[1].first.file->attr.reset(); }
    SUBCASE("a write beyond the largest file") { records[2].first.offset = kFileSizeLimit - 1; }
    SUBCASE("a mutation that is none") { records[3].second = {1, 2, 3}; }
    SUBCASE("a gap in the log") { records[5].first.position = 6; }
    SUBCASE("an unknown kind") { records[7].first.kind = static_cast<wire::JournalKind>(99); }
    CHECK_FALSE(sample.read().can_continue());
}

TEST_CASE("the second fatal signal ends the continuation, and the third the salvage (J5)") {
    Bytes memory = SampleJournal().memory();
    CHECK(JournalContents::read(memory, true).can_continue());
    CHECK(JournalContents::read(memory, false).can_continue());
    const JournalContents second = JournalContents::read(memory, true);
    CHECK_FALSE(second.can_continue());
    CHECK(second.files.size() == 1);
    CHECK(JournalContents::read(memory, true).files.empty());
}

TEST_CASE("malformed records with valid checksums yield only what a replay can use (J5)") {
    Prng random(1);
    const SampleJournal sample;
    for (uint64_t round = 0; round < short_or_long(1'500, 100'000); ++round) {
        CAPTURE(round);
        Bytes memory = sample.memory([&](Bytes& record) {
            if (random.chance(1, 30)) record.resize(random.between(1, record.size()));
            while (random.chance(1, 4))
                record[random.below(record.size())] = static_cast<uint8_t>(random.below(40));
        });
        const JournalContents contents = JournalContents::read(memory, false);
        for (const auto& [ino, file] : contents.files) REQUIRE(file.state.attr);
        for (const auto& sent : contents.sent) REQUIRE(sent.mutation.slot < kSlotsPerSession);
        for (const auto& [position, entry] : contents.log)
            REQUIRE(entry.mutation.batch->ops.at(0)->caller);
    }
}

}  // namespace lumeofs::client
