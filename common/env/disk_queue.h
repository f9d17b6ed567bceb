// SPDX-License-Identifier: Apache-2.0
// Schedules the I/O of one disk. All decisions are made on the loop; workers only make the calls.
//
//   Q1  Writes, syncs and changes of names run one at a time, in the order of submission. After a
//       crash the disk has therefore seen a prefix of what a blocking program would have done.
//   Q2  Nothing runs after a failed one (I3). A call that lacks space, a descriptor or memory may
//       be repeated instead; a sync never is, because it may have dropped the data.
//   Q3  when_written() waits for everything submitted before it.
//
// Reads run beside the writes, a few at a time. Background work takes turns: while users are active
// there is one at a time, followed by a pause. single-thread: the loop.
#pragma once

#include <atomic>
#include <deque>
#include <list>
#include <memory>
#include <vector>

#include "common/base/lifetime.h"
#include "common/base/status.h"
#include "common/env/fair_queue.h"
#include "common/env/io_workers.h"
#include "common/env/own_loop.h"
#include "common/env/read_depth.h"
#include "common/env/stall_meter.h"

namespace lumeofs {

enum class IoPriority : uint8_t { user, background };

class DiskQueue {
public:
    static constexpr uint64_t kWriteBytesMax = uint64_t{32} << 20;
    static constexpr size_t kWaitingReadsMax = 4096;
    static constexpr Nanos kStalledAfter = 2 * kSecond;
    static constexpr Nanos kFailedAfter = 2 * kMinute;
    static constexpr Nanos kBlockingMax = 20 * kSecond;

    struct Events {
        std::function<void(const Status&)> failed;
        Task changed;  // writes have completed, or the disk has stalled
        // If set, a write that lacks space, a descriptor or memory waits for it. Copy-on-write file
        // systems need space even to overwrite.
        std::function<void(const Status& why)> waiting = {};
    };
    struct Write {
        std::function<Status()> call;
        uint64_t bytes = 0;
        Task retire = {};  // bookkeeping on the loop afterwards; may run inside drain()
    };
    using Turn = std::shared_ptr<void>;  // ends with its last copy

    DiskQueue(Loop& loop, std::unique_ptr<IoWorkers> workers, Events events);
    ~DiskQueue();

    void write(Write write);
    void when_written(Task done);
    // Blocks until all writes are done. Callbacks follow as tasks.
    Status drain();
    // Blocks until a job has run. If the workers give up waiting, the disk has failed.
    Status run_now(IoWorkers::Step step);
    // `start` runs on the loop when the read's time has come, and returns its calls.
    void read(IoPriority priority, std::function<IoWorkers::Step()> start, Task done);
    // The following user reads belong to `owner`. Owners take turns.
    void set_owner(uint64_t owner) { owner_ = owner; }
    void when_turn(std::function<void(const Turn&)> work);
    void note_user() { user_seen_ = loop_.now(); }
    // Drops all I/O. Every callback still runs, so callbacks must check the disk's state.
    void stop(const Status& why);

    // The callers enforce the bounds.
    uint64_t write_bytes() const { return write_bytes_; }
    bool has_room_for_reads(uint64_t owner = 0) const;
    bool is_writing() const { return writing_ || !writes_.empty(); }
    bool has_users() const;
    bool is_full() const { return !wait_.why.is_ok(); }  // a write waits to be repeated
    bool is_stalled() const { return is_full() || longest_call() >= kStalledAfter; }
    bool is_slow() const { return stalls_.is_slow(loop_.now()); }
    // The time since `began` that the disk is to blame for: none of it is from before the end of a
    // shortage of descriptors or memory.
    Nanos disk_time_since(Nanos began) const;
    void note_pause(Nanos pause) { stalls_.add(pause, loop_.now()); }  // of the whole process
    IoWorkers& workers() { return *workers_; }

private:
    struct Entry {
        Write write;  // or
        Task done;
    };
    struct Read {
        std::function<IoWorkers::Step()> start;
        Task done;
    };
    struct Job {
        std::vector<Write> writes;
        size_t next = 0;
        Status status;
        std::atomic<bool> advanced = true;  // since the last tick
        std::atomic<bool> canceled = false;
        Nanos silent = 0;  // this and `done` belong to the loop
        std::vector<Task> done;

        bool write_next();
        bool lacks_space() const;
    };
    struct Wait {  // of a write that is to be repeated
        Status why = {};
        int retries = 0;           // for lack of space
        Nanos shortage_ended = 0;  // the last one
    };
    using JobPtr = std::shared_ptr<Job>;

    void schedule();
    JobPtr take_writes();
    void start_writes();
    void continue_writes();
    Status give_up();
    void finish_writes();
    void repeat_last_write();
    Read take_read();
    void start_reads();
    void start_turns();
    void end_turn(Nanos began);
    void launch(const JobPtr& job, IoWorkers::Step step, Task done);
    void release(const JobPtr& job);
    Nanos longest_call() const;
    void tick();
    void fail(const Status& why);

    OwnLoop loop_;
    const Events events_;
    Status failure_;
    std::deque<Entry> writes_;
    uint64_t write_bytes_ = 0;
    bool scheduled_ = false;
    Wait wait_;
    JobPtr writing_;
    FairQueue<Read> reads_;
    std::vector<Read> turn_reads_;  // have waited for their turn already
    uint64_t owner_ = 0;
    size_t reading_ = 0;
    ReadDepth depth_;
    std::list<JobPtr> running_;
    std::deque<std::function<void(const Turn&)>> turns_;
    size_t turns_running_ = 0;
    Nanos user_seen_ = 0;
    Nanos silent_ = 0;  // since any call completed, in ticks
    StallMeter stalls_;
    Timer pause_{loop_};
    Timer retry_{loop_};
    Timer ticker_{loop_};
    const std::unique_ptr<IoWorkers> workers_;
    Lifetime lifetime_;
};

}  // namespace lumeofs
