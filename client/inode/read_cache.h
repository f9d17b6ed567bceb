// SPDX-License-Identifier: Apache-2.0
// ReadCache: blocks of one file that were fetched ahead of its readers.
//
// Good only under the inode's lease: the owner calls clear() when the lease goes, and drop() for
// every range that is written, when it is written AND when its write-back is answered (a block
// fetched in between may hold the bytes from before). A fetch that was under way when its range was
// dropped still serves the reads that began before, and no later one.
//
// Any reader may use any segment, but each segment is charged to one reader's *stream*. Streams
// share the budget and drop only their own segments, so readers of one file do not disturb each
// other. The budget is divided by user first, and then by stream.
// Segments never cross chunks. Pure; guarded by its owner.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "client/base/types.h"
#include "client/inode/read_ahead.h"
#include "common/base/bytes.h"
#include "common/base/limits.h"
#include "common/base/result.h"

namespace lumeofs::client {

// One fetch, under way or done.
struct Segment {
    uint64_t offset = 0;
    uint64_t length = 0;
    bool ready = false;
    bool dropped = false;  // no further read can find it
    Result<Buffer> data{Errc::unavailable};
    struct Waiter {
        FatePtr fate;
        std::function<void()> call;  // once, when ready
    };
    std::vector<Waiter> waiting;

    uint64_t end() const { return offset + length; }
    bool wanted() const;  // somebody waits for it
    void fill(Result<Buffer> result);
};

class ReadCache;

// Identifies a reader, and expires when it closes the file. Empty: data is fetched before any open.
using ReaderId = std::weak_ptr<const void>;

// The segments that are charged to one reader; there is at least one.
struct ReadStream {
    ReadCache* cache = nullptr;
    ReaderId reader;
    std::map<uint64_t, Segment*> segments;
    std::list<ReadStream*>::iterator place;  // in the budget
    uint32_t user = 0;
    uint64_t bytes = 0;
    uint64_t read_to = 0;
    uint64_t last_use = 0;  // the budget's fetched_ at that time
};

// The memory that the caches of all files take together. A stream that needs more than is left
// takes it from the others; its own reader stays within its window.
class CacheBudget {
public:
    explicit CacheBudget(uint64_t limit) : limit_(limit) {}
    uint64_t bytes() const { return bytes_; }
    // The write buffer may borrow unused memory. A quarter always remains for readers.
    uint64_t lendable() const { return limit_ - std::clamp(bytes_, limit_ / 4, limit_); }
    void set_lent(uint64_t bytes) { lent_ = std::min(bytes, limit_ - limit_ / 4); }
    void set_limit(uint64_t bytes);  // evicts the excess at once

private:
    friend class ReadCache;
    uint64_t usable() const { return limit_ - lent_; }

    uint64_t limit_;
    uint64_t lent_ = 0;
    uint64_t bytes_ = 0;
    uint64_t fetched_ = 0;           // ever, by all caches
    std::list<ReadStream*> by_use_;  // the newest use last
};

class ReadCache {
public:
    explicit ReadCache(std::shared_ptr<CacheBudget> budget) : budget_(std::move(budget)) {}
    ~ReadCache() { clear(); }
    ReadCache(const ReadCache&) = delete;
    ReadCache& operator=(const ReadCache&) = delete;

    // On whose behalf the following calls are made.
    void set_user(uint32_t user) { user_ = user; }
    uint32_t user() const { return user_; }

    // The segment that covers `offset`, if any.
    std::shared_ptr<Segment> find(uint64_t offset) const;
    // As find(). The reader takes the segment over if its owner has passed it or is gone.
    std::shared_ptr<Segment> claim(uint64_t offset, const ReaderId& reader);
    // The start of the next segment after `offset`; UINT64_MAX if there is none.
    uint64_t next_start(uint64_t offset) const;
    std::shared_ptr<Segment> add(uint64_t offset, uint64_t length, const ReaderId& reader = {});
    void drop(uint64_t offset, uint64_t length);
    // The reader has consumed its segments that end at or before `offset`.
    void drop_before(uint64_t offset, const ReaderId& reader = {});
    void clear();
    void note_read(uint64_t end, const ReaderId& reader = {});
    // The reader's part of the budget: at most an equal share among its user's active streams.
    // Readers that stay within it do not evict each other's unread data.
    uint64_t fair_share(const ReaderId& reader = {}) const;
    uint64_t bytes() const { return bytes_; }

private:
    struct Entry {
        std::shared_ptr<Segment> segment;
        ReadStream* stream = nullptr;
    };

    bool is_idle(const ReadStream& stream) const;
    void make_room(ReadStream& own, uint64_t added_offset);
    void charge(Entry& entry, const ReaderId& reader);
    void discharge(const Entry& entry);
    void erase(uint64_t offset);

    std::shared_ptr<CacheBudget> budget_;
    std::map<uint64_t, Entry> segments_;
    std::map<ReaderId, ReadStream, std::owner_less<>> streams_;
    uint64_t bytes_ = 0;
    uint32_t user_ = 0;
};

}  // namespace lumeofs::client
