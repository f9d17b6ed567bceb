// SPDX-License-Identifier: Apache-2.0
// ChunkClient: bytes to and from the chunkds.
//
// A write goes to the primary under its write number, again and again with the SAME number, until a
// configuration has taken it: newer configurations come with refusals or from metad, which is told
// of members that do not answer [10, 38]. lowest_outstanding tells a chunk's members what can never
// come again there, and no write runs more than kWritesAhead ahead of it. A read goes to one
// member (replica_choice.h); on failure, slowness or a bad checksum the next member is asked
// at once; hedges (asking a second before the first has failed) stay under 5 % of the reads.
// Large transfers pass a window for each chunkd and direction (flow_window.h). One user's streams
// do not hold up the few transfers of another (chunk_connections.h).
// Checksums are made here and verified here: no byte is believed without. Final errors: nospc,
// noent (the chunk is gone), no_session (writes only), and what a chunkd says of arguments. All
// else is waited out; stop() drops what is left. single-thread: the loop.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <tuple>
#include <vector>

#include "client/base/types.h"
#include "client/rpc/chunk_connections.h"
#include "client/rpc/disk_waits.h"
#include "client/rpc/replica_choice.h"
#include "common/base/lifetime.h"
#include "common/base/prng.h"
#include "common/env/loop.h"
#include "common/env/transport.h"
#include "common/wire/messages.h"

namespace lumeofs::client {

// A chunk as it is known now; shared by all who use it, so that each learns a new configuration.
struct ChunkRef {
    wire::ChunkGrantT grant;
    WriteName reached;    // by answers to our own writes: no copy that ends before it is read
    uint32_t blocks = 0;  // that it takes, by the newest of them
    ReadLatencies latencies = {};

    // For a reader. Metad may know less than we do, or more.
    wire::ChunkGrantT to_read() const;
};
using ChunkPtr = std::shared_ptr<ChunkRef>;

// Takes members, epoch and marks of `newer` over, keeps what was granted to us. False if not newer.
bool adopt_configuration(wire::ChunkGrantT& grant, const wire::ChunkGrantT& newer);

// A block that does not match its checksum on any member is an error only after so long: they heal
// it from each other.
inline constexpr Nanos kHealPatience = 10 * kSecond;

// On whose behalf data is transferred.
struct Origin {
    Origin(InodeId file = {}, uint32_t uid = 0) : ino(file), user(uid) {}

    InodeId ino;
    uint32_t user;  // on this host
};

struct ChunkEvents {
    std::function<Hello()> hello;
    std::function<uint64_t()> writer;  // the session's name at the chunkds
    // Tells metad; the answer carries the configuration to use now (or why there is none).
    std::function<void(const wire::ReportChunkT&, std::function<void(Result<wire::ChunkGrantT>)>)>
        report;
    // The file's grant at this index now, for its capability. noent: it has no chunk there.
    std::function<void(InodeId, uint32_t index, Done<wire::ChunkGrantT>)> fetch_grant;
    // A chunkd says that our session is fenced or unknown.
    std::function<void()> doubt_session;
    // Reads must wait until the writes of crashed clients are decided [100].
    std::function<bool(InodeId)> reads_settled = [](InodeId) { return false; };
    Nanos link_silence = 0;  // 0: links are kept
    std::string zone = {};   // this and the next: see ClientOptions
    std::function<bool(const std::string&)> is_local = {};
    Transport* express_transport = nullptr;  // see ChunkConnections; null: the same one
};

class ChunkClient {
public:
    ChunkClient(Loop& loop, Transport& transport, Prng prng, ChunkEvents events);
    ~ChunkClient();
    ChunkClient(const ChunkClient&) = delete;
    ChunkClient& operator=(const ChunkClient&) = delete;

    void learn_node(const wire::NodeAddressT& node);
    // Writes `data` at `offset` of the chunk. Requires: no other write of ours overlaps (asserted).
    // The result is how far the chunk has got with it: every member has all writes up to there.
    // conflict: the chunk was sealed or replaced meanwhile; Allocate gives the right again.
    void write(Origin origin, ChunkPtr chunk, uint64_t offset, Buffer data, Done<WriteName> done);
    void zero(
        InodeId ino, ChunkPtr chunk, DataRange range, wire::WriteKind kind, Done<WriteName> done);
    // When all members have failed they are asked once more, as long as it is `wanted`.
    // One that is `cancelled` when its turn in the window comes ends with Errc::intr.
    void read(Origin origin,
              ChunkPtr chunk,
              uint64_t offset,
              uint64_t length,
              Done<Buffer> done,
              std::function<bool()> wanted = {},
              std::function<bool()> cancelled = {});
    // As read(), but the buffer has the checksums of the bytes, 8 bytes for each block. It may end
    // early. Requires: the range begins with a block, and ends below valid_to.
    void sums(InodeId ino, ChunkPtr chunk, DataRange range, Done<Buffer> done);
    struct ExtentsOf {
        DataRange range;
        bool reserved_too = false;
    };
    void extents(InodeId ino, ChunkPtr chunk, ExtentsOf what, Done<std::vector<DataRange>> done);
    // The session has lost the inode (none: everything): its writes end with no_session and are
    // never sent again [9].
    void fail_writes(InodeId ino = {});
    void stop();

    // Chunkds remember a session's write numbers, so a successor process continues them.
    uint64_t last_write_number() const { return last_write_no_; }
    void skip_writes_to(uint64_t last) { last_write_no_ = last; }

    // Of all known chunkds. One that has not answered yet counts as one disk.
    uint64_t disks() const { return nodes_.size() + further_disks_; }
    bool disks_limit_reads() const { return read_waits_.limited_rate(loop_.now()) > 0; }
    uint64_t disk_limited_write_rate() const { return write_waits_.limited_rate(loop_.now()); }

    uint64_t requests_sent() const { return requests_sent_; }
    uint64_t retries() const { return retries_; }
    uint64_t corrupt_replies() const { return corrupt_replies_; }
    // For people: the inode's oldest transfer that has not ended. "": it has none.
    std::string awaited_write(InodeId ino) const;
    std::string awaited_read(InodeId ino) const;
    bool is_retrying(InodeId ino) const;  // a write of the inode
    // The files with an unanswered write whose link is down, or was lost twice since the write
    // began, each with the chunkd of that link.
    std::map<InodeId, uint64_t> unreachable() const;

private:
    struct Node {
        std::unique_ptr<ChunkConnections> connections;
        Nanos avoid_until = 0;  // reads prefer others
        Nanos full_since = 0;   // it has said to all writes since that it has no room
        Nanos full_last = 0;
        Nanos link_failed_at = 0;  // a link was lost, or could not be made
        Nanos link_lost_at = 0;
        Nanos previous_link_lost_at = 0;
        uint64_t disks = 1;
        bool is_local = false;
        std::string zone;
    };
    struct Write {
        InodeId ino;
        uint32_t user = 0;
        ChunkPtr chunk;
        wire::WriteKind kind = wire::WriteKind::data;
        uint64_t offset = 0;
        uint64_t length = 0;
        Buffer data;
        std::vector<uint64_t> checksums;
        Done<WriteName> done;
        uint64_t node = 0;  // whom it is with now, 0 = waiting for a next try
        uint64_t redirect = 0;
        uint64_t try_number = 0;
        uint64_t epoch = 0;  // of the last try
        uint64_t newer = 0;  // writes to the chunk that were begun after this one
        int tries = 0;
        Nanos corrupt_since = 0;  // answered so since, and not otherwise
        Nanos began = 0;
        uint64_t unreachable = 0;  // see unreachable()
    };
    struct Read;
    using ReadPtr = std::shared_ptr<Read>;

    using Reply = std::function<void(const Status&, wire::ChunkReplyT, Buffer)>;
    struct Transfer {
        uint16_t method = 0;
        Bytes body;
        Buffer payload;
        uint64_t reply_bytes = 0;
        std::function<bool()> needed;
        Reply reply;
        uint32_t user = 0;

        uint64_t bytes() const { return payload.size() + reply_bytes; }
    };
    // A large request waits in a window. If it is no longer `needed` when its turn comes, it is
    // dropped without a reply.
    void transfer(uint64_t node, uint64_t chunk, Transfer request);
    void call(ChunkConnection& connection, Transfer request);
    void link_failed(uint64_t node);

    uint64_t add_write(Write write);
    void checksum_next();
    void send_write(uint64_t number);
    bool may_find_room(uint64_t node);
    void on_written(uint64_t number,
                    uint64_t try_number,
                    const Status& status,
                    wire::ChunkReplyT reply);
    void renew_for_write(uint64_t number);
    void retry_write(uint64_t number, Nanos wait);
    void finish_write(uint64_t number, Result<WriteName> result);

    ReadPtr new_read(Origin origin, ChunkPtr chunk, DataRange range, Done<Buffer> done);
    void start_read(const ReadPtr& read);
    void finish_read(const ReadPtr& read, Result<Buffer> result);
    void ask_next(const ReadPtr& read);
    void ask(const ReadPtr& read, uint64_t node);
    bool move_to_idle_member(const ReadPtr& read);
    uint64_t pick_member(const Read& read);
    void on_read(const ReadPtr& read,
                 uint64_t node,
                 Nanos sent,
                 Status status,
                 wire::ChunkReplyT reply,
                 Buffer payload);
    void watch_read(const ReadPtr& read, Nanos wait);
    void on_slow(const ReadPtr& read);
    Nanos silence_limit() const;
    void next_round(const ReadPtr& read, Errc why);

    void ask_extents(InodeId ino,
                     ChunkPtr chunk,
                     uint64_t node,
                     bool redirected,
                     ExtentsOf what,
                     Done<std::vector<DataRange>> done);

    // `next` gets the status of the report; the chunk has the newest configuration by then.
    void report(InodeId ino, const ChunkPtr& chunk, uint64_t node, Errc why, StatusDone next);
    // The chunk gets a new capability. `next`: noent if the file does not give one that reaches
    // `end`, or the error of the question.
    void renew(InodeId ino, const ChunkPtr& chunk, uint64_t end, bool writes, StatusDone next);
    void later(Nanos wait, Task task);

    // The error for programs when a chunkd says Errc::nodata: there was data, and no member has it.
    Status every_copy_lost(uint64_t chunk);
    Status every_copy_damaged(uint64_t chunk);
    // Programs retry, so each fault of a chunk is logged once a minute.
    bool is_log_due(uint64_t chunk, Errc fault, uint64_t node = 0);

    Loop& loop_;
    Transport& transport_;
    Prng prng_;
    ChunkEvents events_;
    std::map<uint64_t, Node> nodes_;
    uint64_t last_write_no_ = 0;
    uint64_t last_try_ = 0;
    std::map<uint64_t, Write> writes_;   // outstanding, by write number
    std::deque<uint64_t> unsummed_;      // large ones; the first is with a worker
    std::map<uint64_t, ReadPtr> reads_;  // by serial number
    std::map<uint64_t, std::vector<StatusDone>>
        reports_;  // by chunk: those who wait for the answer
    std::map<ChunkPtr, std::vector<StatusDone>> renewals_;  // likewise; never gone through
    ReplicaChoice replicas_;
    DiskWaits read_waits_;
    DiskWaits write_waits_;
    uint64_t further_disks_ = 0;  // beyond the first of each node
    Lifetime lifetime_;
    Nanos usual_read_ = 10 * kMillisecond;  // moving average of answered reads
    uint64_t read_count_ = 0;               // also the serial numbers
    uint64_t hedge_bytes_ = 128 << 10;      // that hedges may still read
    uint64_t requests_sent_ = 0;
    uint64_t retries_ = 0;
    uint64_t corrupt_replies_ = 0;
    std::set<std::tuple<uint64_t, Errc, uint64_t>> logged_;  // chunk, fault, node
    Nanos logged_since_ = 0;
};

}  // namespace lumeofs::client
