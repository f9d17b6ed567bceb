// SPDX-License-Identifier: Apache-2.0
// Upkeep: what a chunkd does for its disks besides serving. It empties the trash, reads all copies
// to find bad blocks (the scrub), and has those mended from other members. People can hurry the
// first two. Each disk is scrubbed on its own, at the configured rate.
// single-thread: the chunkd loop.
#pragma once

#include "chunkd/replication/driver.h"
#include "chunkd/service/index_check.h"
#include "common/base/lifetime.h"
#include "common/base/prng.h"
#include "common/env/own_loop.h"

namespace lumeofs::chunkd {

class Upkeep {
public:
    struct Options {
        uint64_t scrub_bytes_per_second = 0;  // in the background; 0: only when somebody asks
        Nanos trash_delay = 0;
        Nanos scrub_pause = 0;  // between two rounds; the first begins after a 24th of it
        Task copies_gone;
        Repair repair;
    };
    struct Round {  // of the scrub, that somebody has asked for
        bool running = false;
        Nanos started = 0;  // wall clock
        uint64_t bytes_per_second = 0;
        uint64_t chunks = 0, bad_blocks = 0;
        uint64_t repaired_before = 0;  // blocks, by the driver's count
        Rate chunk_rate = {}, byte_rate = {};
    };

    Upkeep(Loop& loop,
           store::ChunkStore& store,
           replication::Driver& driver,
           Prng prng,
           Options options);

    void scrub_new_disks();
    void mend(const store::BadBlock& bad);  // in a later task
    uint64_t damaged_copies() const { return index_.damaged(); }

    void set_scrub_rate(uint64_t bytes_per_second);  // of the background scrub
    void verify_all(uint64_t bytes_per_second);      // of a round that runs it changes the rate
    const Round& round() const { return round_; }

    // All that is in the trash now goes at once.
    void empty_trash() { emptied_at_ = loop_.wall_now(); }
    Nanos trash_delay() const;
    // Ages count only once the wall clock has run without a step for the whole delay. By then,
    // every chunk that was deleted before the step has had its time.
    Nanos trash_due_before() const;
    uint64_t purged() const { return purged_; }

private:
    struct DiskScrub {
        explicit DiskScrub(Loop& loop) : timer(loop), saved_at(loop.now()) {}
        Timer timer;
        Nanos saved_at;
        bool is_reading = false;
        bool is_in_round = false;  // that somebody has asked for
    };

    bool has_clock_stepped() const;
    void purge();
    void scrub_after(size_t disk, Nanos delay);
    void scrub(size_t disk);
    void scrubbed(size_t disk, const store::ScrubProgress& progress, Nanos began);
    uint64_t scrub_rate(size_t disk) const;
    void watch_pauses();
    void mend_again();

    OwnLoop loop_;
    store::ChunkStore& store_;
    replication::Driver& driver_;
    Prng prng_;
    Options options_;
    Round round_;
    Nanos emptied_at_ = 0;
    Nanos clock_offset_ = loop_.wall_now() - loop_.now();
    Nanos steady_since_ = loop_.now();  // the start, or the last step of the wall clock
    uint64_t purged_ = 0;
    Timer purging_, mending_;
    std::deque<DiskScrub> scrubs_;
    Lifetime lifetime_;
    IndexCheck index_;
};

}  // namespace lumeofs::chunkd
