// SPDX-License-Identifier: Apache-2.0
#include "chunkd/service/upkeep.h"

#include "chunkd/store/disk/trash_delay.h"

namespace lumeofs::chunkd {
namespace {

constexpr Nanos kPauseCheck = kSecond / 2;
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
      mending_(loop),
      index_(loop, store, options.repair, options.copies_gone) {
    purging_.start(kSecond, [this] { purge(); });
    scrub_new_disks();
    watch_pauses();
    mending_.start(kSecond, [this] { mend_again(); });
}

void Upkeep::scrub_new_disks() {
    for (size_t disk = scrubs_.size(), count = store_.disks().size(); disk < count; ++disk) {
        scrubs_.emplace_back(loop_);
        scrub_after(disk, options_.scrub_pause / 24);
    }
}

// A host that swaps, or is suspended again and again, is as bad as a stalling disk.
void Upkeep::watch_pauses() {
    loop_.after(kPauseCheck, [this, due = loop_.now() + kPauseCheck] {
        if (const Nanos late = loop_.now() - due; late > kPauseCheck) store_.note_pause(late);
        watch_pauses();
    });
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

bool Upkeep::has_clock_stepped() const {
    return std::abs(loop_.wall_now() - loop_.now() - clock_offset_) > kMinute;
}

Nanos Upkeep::trash_due_before() const {
    const Nanos steady_for = has_clock_stepped() ? 0 : loop_.now() - steady_since_;
    if (steady_for < trash_delay()) return emptied_at_;
    return std::max(loop_.wall_now() - trash_delay(), emptied_at_);
}

void Upkeep::purge() {
    if (has_clock_stepped()) {
        clock_offset_ = loop_.wall_now() - loop_.now();
        steady_since_ = loop_.now();
    }
    const auto count =
        store_.purge_trash(trash_due_before(), kTrashPerRound, [](const Status& status) {
            ignore(status, "purged again in the next round");
        });
    purged_ += count ? *count : 0;
    const bool more = count && (*count == kTrashPerRound || store_.is_purging());
    if (count && !more) emptied_at_ = 0;
    purging_.start(more ? kSecond / 10 : kSecond, [this] { purge(); });
}

void Upkeep::verify_all(uint64_t bytes_per_second) {
    if (!round_.running) {
        round_ = {.running = true,
                  .started = loop_.wall_now(),
                  .repaired_before = driver_.statistics().repaired_blocks};
        store_.scrub_anew();
        for (size_t disk = 0; disk < scrubs_.size(); ++disk) {
            scrubs_[disk].is_in_round = true;
            if (!scrubs_[disk].is_reading) scrub_after(disk, 0);
        }
    }
    round_.bytes_per_second = bytes_per_second;
}

void Upkeep::set_scrub_rate(uint64_t bytes_per_second) {
    if (std::exchange(options_.scrub_bytes_per_second, bytes_per_second) != 0) return;
    for (size_t disk = 0; disk < scrubs_.size(); ++disk) {
        if (!scrubs_[disk].is_reading && !scrubs_[disk].is_in_round) scrub_after(disk, 0);
    }
}

uint64_t Upkeep::scrub_rate(size_t disk) const {
    return scrubs_[disk].is_in_round ? round_.bytes_per_second : options_.scrub_bytes_per_second;
}

void Upkeep::scrub_after(size_t disk, Nanos delay) {
    scrubs_[disk].timer.start(delay, [this, disk] { scrub(disk); });
}

// The store tells of bad blocks by itself, and they come to mend().
void Upkeep::scrub(size_t disk) {
    if (scrub_rate(disk) == 0) return;
    DiskScrub& state = scrubs_[disk];
    const Nanos began = loop_.now();
    const bool remember = began - state.saved_at >= kMinute;
    if (remember) state.saved_at = began;
    state.is_reading = true;
    const auto done = [=, this](const auto& progress) { scrubbed(disk, progress, began); };
    store_.scrub_step(disk, remember, lifetime_.guard(done));
}

void Upkeep::scrubbed(size_t disk, const store::ScrubProgress& progress, Nanos began) {
    DiskScrub& state = scrubs_[disk];
    state.is_reading = false;
    const uint64_t bytes = progress.blocks * kBlockSize;
    const auto period =
        static_cast<Nanos>(bytes * kSecond / std::max<uint64_t>(scrub_rate(disk), 1));
    if (state.is_in_round) {
        state.is_in_round = !progress.round_done;
        round_.running = std::ranges::any_of(scrubs_, &DiskScrub::is_in_round);
        round_.bad_blocks += progress.bad_blocks;
        round_.chunks += progress.chunks;
        round_.chunk_rate.add(progress.chunks, loop_.now());
        round_.byte_rate.add(bytes, loop_.now());
    }
    const Nanos pause = progress.round_done ? std::max(options_.scrub_pause, kSecond / 50) : 0;
    scrub_after(disk, std::max(began + period - loop_.now(), pause));
}

}  // namespace lumeofs::chunkd
