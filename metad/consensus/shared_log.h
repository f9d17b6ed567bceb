// SPDX-License-Identifier: Apache-2.0
// SharedLog: one write and one sync make the batches of all volumes of a metad durable.
//
// A group writes its batch to its own segment, as ever, and adds a copy here. A sync writes the
// copies to one file, `volumes/log`, and syncs that alone. The segments are synced when this file
// is full, and it begins anew: so an idle group holds nothing back. A start puts all copies into
// their segments before any group reads its log. One group by itself syncs its own segment.
//
// The file is a row of blocks, each at a multiple of 4096 bytes; numbers are little-endian.
//
// Block                                          Copy
//   0  8  round: random, the same up to the end    0  4  group
//   8  4  bytes of the copies                      4  4  bytes of the batch, without its padding
//  12  4  zero                                     8  8  log id
//  16  8  XXH3-64 of the copies, seeded with      16  8  segment number
//         (round + offset of the block)           24  8  offset in the segment
//  24 ..  copies                                  32 ..  the batch
//
// Crash argument. The first block that does not verify ends the file: it was vouched for to nobody.
// Had it been, a log ends before its DIR.synced, or before what the others remember (witness.h).
// No byte of a segment is written twice between two starts, so a copy is never older than its
// place. A start may write over a torn tail: it voids this file first. A copy whose segment is
// gone, or of another log by now, is passed over. single-thread: the loop.
#pragma once

#include <set>

#include "common/base/prng.h"
#include "common/env/file_system.h"

namespace lumeofs::consensus {

struct LogQueue;

std::string volumes_dir(const std::string& data_dir);
std::string dir_of_group(const std::string& data_dir, uint32_t group);

class SharedLog {
public:
    static constexpr uint64_t kBytes = uint64_t{8} << 20;

    struct Segment {
        uint32_t group = 0;
        uint64_t log_id = 0, number = 0;
        auto operator<=>(const Segment&) const = default;
    };

    static Result<std::unique_ptr<SharedLog>> open(FileSystem& fs,
                                                   const std::string& data_dir,
                                                   Prng prng,
                                                   uint64_t bytes = kBytes);

    // From now on sync() only queues its work, behind the writes of the groups.
    void start_queue(Loop& loop);
    const std::shared_ptr<LogQueue>& queue() const { return queue_; }

    // Requires: it was written to its place.
    void add(const Segment& segment, uint64_t offset, View batch);
    // All that was added is durable, of whichever group. After a failure nothing ever is (I3).
    Status sync(const Segment& own, File& file);

private:
    SharedLog(FileSystem& fs, std::string data_dir, Prng prng, uint64_t bytes)
        : fs_(fs), data_dir_(std::move(data_dir)), prng_(prng), bytes_(bytes) {}
    std::string path_of(const Segment& segment) const;
    Status replay();
    Status put_back(View copies);
    Status write_block();
    Status settle();

    FileSystem& fs_;
    const std::string data_dir_;
    Prng prng_;
    const uint64_t bytes_;
    std::shared_ptr<LogQueue> queue_;
    std::unique_ptr<File> file_;
    uint64_t round_ = 0, end_ = 0;
    Bytes copies_;              // since the last sync
    std::set<Segment> added_;   // theirs
    std::set<Segment> behind_;  // durable only through this file
    Status failure_;
};

}  // namespace lumeofs::consensus
