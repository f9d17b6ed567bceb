// SPDX-License-Identifier: Apache-2.0
#include "chunkd/service/upkeep.h"

#include "chunkd/store/trash_delay.h"

namespace lumeofs::chunkd {
namespace {

constexpr Nanos kScrubEvery = kSecond / 50;
constexpr uint32_t kTrashPerRound = 64;
constexpr size_t kRepairsPerRound = 32;

}  // namespace

Upkeep::Upkeep(
    Loop& loop, store::ChunkStore& store, replication::Driver& driver, Prng prng, Options options)
    : loop_(loop),
      store_(store),
      driver_(driver),
      prng_(prng),
      options_(options),
      purging_(loop),
      scrubbing_(loop),
      mending_(loop),
      index_(loop, store, options.repair, options.copies_gone) {
    purging_.start(kSecond, [this] { purge(); });
    scrubbing_.start(options.scrub_pause / 24, [this] { scrub(); });
    mending_.start(kSecond, [this] { mend_again(); });
}

void Upkeep::mend(const store::BadBlock& bad) {
    loop_.post([this, bad] {
        options_.repair(bad.chunk, {bad.block}, [](const Status& status) {
            ignore(status, "it stays in quarantine: mend_again");
        });
    });
}

// The others may have been away when these blocks were met. From anywhere in the list, so that the
// hopeless ones hold up no others.
void Upkeep::mend_again() {
    mending_.start(kMinute, [this] { mend_again(); });
    const std::vector<store::BadBlock> bad = store_.quarantine();
    if (bad.empty()) return;
    const uint64_t first = prng_.below(bad.size());
    for (size_t i = 0; i < std::min(bad.size(), kRepairsPerRound); ++i)
        mend(bad[(first + i) % bad.size()]);
}

Nanos Upkeep::trash_delay() const {
    return store::trash_delay(store_.space(), options_.trash_delay);
}

Nanos Upkeep::trash_due_before() const {
    return std::max(loop_.wall_now() - trash_delay(), emptied_at_);
}

void Upkeep::purge() {
    const auto count =
        store_.purge_trash(trash_due_before(), kTrashPerRound, [](const Status& status) {
            ignore(status, "purged again in the next round");
        });
    purged_ += count ? *count : 0;
    const bool more = count && *count == kTrashPerRound;
    if (count && !more) emptied_at_ = 0;
    purging_.start(more ? kSecond / 10 : kSecond, [this] { purge(); });
}

void Upkeep::verify_all(uint64_t bytes_per_second) {
    if (!round_.running) {
        round_ = {.running = true,
                  .started = loop_.wall_now(),
                  .repaired_before = driver_.statistics().repaired_blocks};
        store_.scrub_anew();
        scrubbing_.start(0, [this] { scrub(); });
    }
    round_.bytes_per_second = bytes_per_second;
}

// The store tells of bad blocks by itself, and they come to mend().
void Upkeep::scrub() {
    const uint64_t rate =
        round_.running ? round_.bytes_per_second : options_.scrub_bytes_per_second;
    if (rate == 0) return;
    const auto blocks = static_cast<uint32_t>(rate * kScrubEvery / kSecond / kBlockSize + 1);
    const uint64_t rounds = store_.scrub_rounds(), chunks = store_.scrubbed_chunks();
    const Nanos began = loop_.now();
    const size_t bad = store_.scrub(blocks).size();
    if (round_.running) {
        round_.running = store_.scrub_rounds() == rounds;
        round_.bad_blocks += bad;
        round_.chunks += store_.scrubbed_chunks() - chunks;
        round_.chunk_rate.add(store_.scrubbed_chunks() - chunks, began);
        round_.byte_rate.add(blocks * kBlockSize, began);
    }
    const Nanos took = loop_.now() - began;
    const Nanos pause = store_.scrub_rounds() == rounds ? 0 : options_.scrub_pause;
    scrubbing_.start(std::max({kScrubEvery - took, took, pause}), [this] { scrub(); });
}

}  // namespace lumeofs::chunkd
