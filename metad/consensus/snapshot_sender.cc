// SPDX-License-Identifier: Apache-2.0
#include "metad/consensus/snapshot_sender.h"

#include <algorithm>
#include <utility>

#include "common/base/checksum.h"
#include "common/base/limits.h"
#include "common/base/log.h"

namespace lumeofs::consensus {
namespace {

constexpr Nanos kRetry = 500 * kMillisecond;
constexpr Nanos kPieceTimeout = 10 * kSecond;
constexpr Nanos kLastPieceTimeout = 120 * kSecond;  // the follower verifies and installs meanwhile
constexpr int kFailuresMax = 20;

}  // namespace

SnapshotSender::SnapshotSender(Loop& loop,
                               PeerLinks& links,
                               std::shared_ptr<PinnedSnapshot> snapshot,
                               const SnapshotPieceHead& head,
                               std::function<void(bool)> done)
    : loop_(loop),
      links_(links),
      snapshot_(std::move(snapshot)),
      head_(head),
      done_(std::move(done)),
      chains_{0},
      retry_(loop) {}

SnapshotSender::~SnapshotSender() = default;

void SnapshotSender::start() { send_piece(); }

void SnapshotSender::send_piece() {
    const size_t length = std::min<uint64_t>(kSnapshotPieceBytes, head_.size - head_.offset);
    Buffer piece;
    if (length > 0) {
        Result<Bytes> bytes = snapshot_->read(head_.offset, length);
        if (!bytes || bytes->size() != length) {
            LFS_LOG(error, "cannot read the pinned snapshot: {}", bytes.status().to_string());
            return end(false);
        }
        piece = Buffer::copy_of(*bytes);
    }
    const size_t number = head_.offset / kSnapshotPieceBytes;
    LFS_ASSERT(number < chains_.size());
    head_.checksum = checksum(piece.view());
    head_.chain = checksum_seeded(piece.view(), chains_[number]);
    if (number + 1 == chains_.size()) chains_.push_back(head_.chain);
    const bool last = head_.offset + length == head_.size;
    links_.call_piece(head_,
                      std::move(piece),
                      last ? kLastPieceTimeout : kPieceTimeout,
                      lifetime_.guard([this](RpcReply reply) { answered(std::move(reply)); }));
}

void SnapshotSender::answered(RpcReply reply) {
    if (reply.status.code() == Errc::stale) return end(false);  // another leader meanwhile
    if (!reply.status.is_ok()) return try_again();
    Result<SnapshotPieceAnswer> answer = decode_piece_answer(reply.body);
    if (!answer) return try_again();
    if (answer->done) return end(true);
    const uint64_t next = answer->next_offset;
    // Only a piece that we know the chain before of, and never the same one at once for ever.
    const bool known = next <= head_.size && next % kSnapshotPieceBytes == 0 &&
                       next / kSnapshotPieceBytes < chains_.size();
    const bool progress = known && next > head_.offset;
    head_.offset = known ? next : 0;
    if (!progress) return try_again();
    failures_ = 0;
    send_piece();
}

void SnapshotSender::try_again() {
    if (++failures_ > kFailuresMax) return end(false);
    retry_.start(kRetry, [this] { send_piece(); });
}

void SnapshotSender::end(bool delivered) {
    loop_.post(lifetime_.guard([done = done_, delivered] { done(delivered); }));
}

bool SnapshotSenders::offer(NodeId follower, LogIndex floor) {
    const bool asked = std::any_of(needs_.begin(), needs_.end(), [follower](const auto& need) {
        return need.follower == follower;
    });
    if (asked || pinning_for_.contains(follower) || sends_to(follower)) return false;
    needs_.push_back({follower, raft_.soft().term, floor});
    return true;
}

// To pin a state takes long unless a checkpoint has just been done.
void SnapshotSenders::start() {
    for (const raft::SnapshotNeed& need : std::exchange(needs_, {})) {
        pinning_for_.insert(need.follower);
        raft_.state().checkpoint(
            lifetime_.guard([this, need](const Result<LogIndex>&) { pinned(need); }));
    }
}

void SnapshotSenders::pinned(const raft::SnapshotNeed& need) {
    const NodeId follower = need.follower;
    pinning_for_.erase(follower);
    streams_.erase(follower);
    Result<std::unique_ptr<PinnedSnapshot>> pin = raft_.state().pin_snapshot();
    // The log may have been cut since.
    const LogIndex floor = std::max(need.floor, raft_.storage().log->floor().index);
    if (!pin || (*pin)->applied() < floor) {
        LFS_LOG(warn,
                "no snapshot for metad {}: {}",
                follower.value,
                pin ? "the pinned one is too old" : pin.status().to_string());
        raft_.step(raft::SnapshotSent{follower, need.floor, false});
        return;
    }
    SnapshotPieceHead head;
    head.sender = links_.own_sender(follower);
    head.to = follower;
    if (const raft::Member* member = group_.find(follower)) head.to_disk = member->disk;
    head.term = need.term;
    head.stream = ++last_stream_;
    head.snapshot = raft_.describe((*pin)->applied());
    head.size = (*pin)->size_bytes();
    snapshot_bytes_[follower] = head.size;
    const LogIndex index = head.snapshot.index;
    LFS_LOG(info,
            "sending metad {} a snapshot of entry {} ({} bytes)",
            follower.value,
            index.value,
            head.size);
    auto stream = std::make_unique<SnapshotSender>(
        loop_, links_, std::move(*pin), head, [this, follower, index](bool delivered) {
            ended(follower, index, delivered);
        });
    (streams_[follower] = std::move(stream))->start();
}

void SnapshotSenders::ended(NodeId follower, LogIndex index, bool delivered) {
    LFS_LOG(info,
            "snapshot of entry {} for metad {} {}",
            index.value,
            follower.value,
            delivered ? "delivered" : "not delivered");
    streams_.erase(follower);
    raft_.step(raft::SnapshotSent{follower, index, delivered});
}

bool SnapshotSenders::catches_up(NodeId follower) const {
    const raft::Member* member = group_.find(follower);
    return snapshot_bytes_.contains(follower) && member != nullptr &&
           group_.silent_for(*member) < kPieceTimeout;
}

uint64_t SnapshotSenders::extra_log_bytes() const {
    if (group_.disk_full(group_.own().node)) return 0;
    uint64_t largest = 0;
    for (const auto& [follower, bytes] : snapshot_bytes_) {
        if (sends_to(follower) || catches_up(follower)) largest = std::max(largest, bytes);
    }
    return 2 * largest;
}

LogIndex SnapshotSenders::lowest_index() const {
    LogIndex lowest{UINT64_MAX};
    for (const auto& [follower, stream] : streams_) lowest = std::min(lowest, stream->index());
    return lowest;
}

}  // namespace lumeofs::consensus
