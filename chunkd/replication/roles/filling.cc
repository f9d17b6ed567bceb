// SPDX-License-Identifier: Apache-2.0
#include "chunkd/replication/roles/filling.h"

#include <algorithm>

#include "chunkd/replication/copies/shared_runs.h"
#include "chunkd/replication/roles/primaryship.h"
#include "chunkd/store/disk/sharing.h"
#include "common/base/log.h"
#include "common/wire/codec.h"

namespace lumeofs::replication {
namespace {

constexpr uint32_t kCompareStep = 2048;  // blocks compared at once
constexpr uint32_t kSmallStep = 32;      // the first step of a chunk that is no longer
constexpr uint32_t kCopyRun = 256;       // blocks copied at once
constexpr uint32_t kCopiesInFlight = 4;
constexpr uint32_t kFailuresMax = 8;
constexpr Nanos kRetry = kSecond;
constexpr Nanos kCallTimeout = 3 * kRpcTimeout;
constexpr Nanos kJoinTimeout = 5 * kSecond;

uint32_t blocks_of(uint64_t length) {
    return static_cast<uint32_t>(
        std::min<uint64_t>((length + kBlockSize - 1) / kBlockSize, kBlocksPerChunk));
}

}  // namespace

// Without room, or on a hung disk, it will not do any better: another node is chosen.
Filling::Filling(const Filling& before, Errc broke_off)
    : Filling(before.host_, before.lead_, before.copy_, before.node_) {
    failures_ = before.failures_ + 1;
    broke_off_ = broke_off;
    retry_at_ = host_.loop().now() + kRetry;
    if (failures_ >= kFailuresMax || broke_off == Errc::nospc || broke_off == Errc::timedout)
        stage_ = Stage::giving_up;
}

void Filling::give_up(Errc why) {
    broke_off_ = why;
    stage_ = Stage::giving_up;  // tick() asks metad, when no call is open
}

// A callback does nothing once this try, or the primaryship, is over.
template <typename F>
auto Filling::during_attempt(F callback) {
    return lead_.guarded(guarded(std::move(callback)));
}

void Filling::tick(Nanos now) {
    const bool due = !asking_ && now >= retry_at_;
    switch (stage_) {
        case Stage::starting:
            if (due) compare(true);
            break;
        case Stage::comparing: copy(); break;
        case Stage::finishing:
            if (due) join_done(true);
            break;
        case Stage::giving_up:
            if (due) join_done(false);
            break;
    }
}

// ----------------------------------------------------------------------------------------- compare

void Filling::compare(bool start) {
    asking_ = true;
    const auto retry = during_attempt([this, start] {
        asking_ = false;
        if (stage_ != Stage::giving_up) compare(start);
    });
    const uint64_t blocks = start ? kBlocksPerChunk : kCompareStep;
    if (!host_.prepare(in_background(copy_.chunk(), next_block_, blocks, Use::tables), retry))
        return;
    wire::CompareBlocksT message;
    message.config = copy_.grant();
    message.incarnation = host_.incarnation().value;
    message.fill = number_;
    message.start = start;
    if (start) message.sharing_group = store::Sharing::group(host_.store(), copy_.chunk()).value;
    message.first = next_block_;
    message.count = std::min(kCompareStep, static_cast<uint32_t>(kBlocksPerChunk - next_block_));
    // The checksums of a full step would be larger than a small chunk.
    if (const auto own = host_.store().meta(copy_.chunk());
        start && own && blocks_of(own->length) <= kSmallStep)
        message.count = kSmallStep;
    host_.outside().call_node(
        node_,
        Method::compare_blocks,
        wire::encode<wire::CompareBlocks>(message),
        {},
        kCallTimeout,
        during_attempt([this, start](const RpcReply& reply) { compared(start, reply); }));
}

void Filling::compared(bool start, const RpcReply& rpc) {
    asking_ = false;
    if (!rpc.status.is_ok()) return lead_.filling_broke_off(rpc.status.code());
    auto reply = wire::decode<wire::CompareReply>(rpc.body);
    if (!reply.is_ok()) return lead_.filling_broke_off(Errc::protocol);
    if (lead_.learn_from_peer(reply->config.get())) return;
    if (reply->errc != 0) return lead_.filling_broke_off(static_cast<Errc>(reply->errc));
    if (start) {
        joiner.emplace();
        joiner->node = node_;
        joiner->acked = joiner->last_sent = from_wire(reply->applied.get());
        joiner->next = joiner->acked_count = lead_.window().committed();
        stage_ = Stage::comparing;
        const VersionVector theirs = VersionVector::decode(reply->version_vector);
        LFS_LOG(debug,
                "chunk {}: filling node {}, whose version compares as {} with ours",
                copy_.chunk().value,
                node_.value,
                vector_order_name(theirs.compare(copy_.versions())));
    }
    copied_to_ = lead_.window().end();
    const auto meta = host_.store().meta(copy_.chunk());
    const uint64_t own_length = meta.is_ok() ? meta->length : 0;
    end_block_ = std::max(end_block_, blocks_of(std::max(own_length, reply->length)));
    const auto count = static_cast<uint32_t>(
        std::min<size_t>(reply->checksums.size(), kBlocksPerChunk - next_block_));
    auto own = host_.store().block_checksums(copy_.chunk(), next_block_, count);
    if (!own.is_ok() || own->size() < count || (count == 0 && next_block_ < end_block_)) {
        return lead_.filling_broke_off(own.is_ok() ? Errc::protocol : own.code());
    }
    for (uint32_t i = 0; i < count; ++i) {
        const uint32_t block = next_block_ + i;
        if ((*own)[i] == reply->checksums[i]) continue;
        if ((*own)[i] == UINT64_MAX && reply->checksums[i] != 0) only_there_.insert(block);
        if (!runs_.empty() && runs_.back().first + runs_.back().second == block &&
            block % kCopyRun != 0) {
            ++runs_.back().second;
        } else {
            runs_.emplace_back(block, 1);
        }
    }
    next_block_ += count;
    relatives_ = reply->relatives;
    copy();
}

// -------------------------------------------------------------------------------------------- copy

void Filling::copy() {
    while (!runs_.empty() && copies_ < kCopiesInFlight && !repairing_ && !fetching_) {
        Run run = take_run();
        const auto retry = during_attempt([this] {
            fetching_ = false;
            copy();
        });
        fetching_ = !prepare_tables(run, retry);
        if (fetching_) return runs_.push_front(run);
        const auto [count, relative] =
            next_shared_run(host_.store(), copy_.chunk(), relatives_, run.first, run.second);
        if (count < run.second) runs_.emplace_front(run.first + count, run.second - count);
        run.second = count;
        if (relative && share(run, *relative)) continue;
        fetching_ =
            !host_.prepare(in_background(copy_.chunk(), run.first, run.second, Use::read), retry);
        if (fetching_) return runs_.push_front(run);
        std::vector<uint32_t> bad;
        auto blocks = host_.store().read(copy_.chunk(),
                                         uint64_t{run.first} * kBlockSize,
                                         uint64_t{run.second} * kBlockSize,
                                         store::ReadView::newest,
                                         &bad);
        if (!blocks.is_ok() && lost_.contains(run.first)) {
            blocks = lost_block(run.first);
            bad.clear();
        }
        if (blocks.is_ok()) {
            send(run, std::move(blocks).value());
            continue;
        }
        runs_.push_front(run);
        return bad.empty() ? lead_.filling_broke_off(blocks.code()) : repair(bad);
    }
    if (!runs_.empty() || copies_ != 0 || asking_ || stage_ != Stage::comparing) return;
    if (next_block_ < end_block_) return compare(false);
    finish();
}

bool Filling::prepare_tables(const Run& run, const Task& retry) {
    const auto prepare = [&](uint64_t chunk) {
        return host_.prepare(in_background(ChunkId{chunk}, run.first, run.second, Use::tables),
                             retry);
    };
    return prepare(copy_.chunk().value) &&
           std::ranges::all_of(relatives_, prepare, &wire::Relative::chunk);
}

bool Filling::share(const Run& run, const wire::Relative& relative) {
    auto sums = host_.store().block_checksums(copy_.chunk(), run.first, run.second);
    if (!sums) return false;
    store::BlockData blocks;
    blocks.plain = std::move(*sums);
    blocks.hole.resize(run.second);
    send(run, std::move(blocks), &relative);
    return true;
}

// Lost blocks go one by one: what was written since is none.
Filling::Run Filling::take_run() {
    Run run = runs_.front();
    runs_.pop_front();
    const auto lost = lost_.lower_bound(run.first);
    if (lost == lost_.end() || *lost >= run.first + run.second) return run;
    const uint32_t count = std::max(*lost - run.first, 1u);
    if (count < run.second) runs_.emplace_front(run.first + count, run.second - count);
    return {run.first, count};
}

Result<store::BlockData> Filling::lost_block(uint32_t block) {
    store::BlockData blocks;
    LFS_ASSIGN(blocks.plain, host_.store().block_checksums(copy_.chunk(), block, 1));
    // The table of checksums was lost, and the joiner's block may be the right one.
    if (blocks.plain[0] == UINT64_MAX && only_there_.contains(block))
        return Status(Errc::corrupt, "an unknown block");
    blocks.data = Buffer::copy_of(Bytes(kBlockSize));
    blocks.hole = {false};
    blocks.lost = true;
    return blocks;
}

void Filling::repair(const std::vector<uint32_t>& bad) {
    repairing_ = true;
    host_.repair(copy_.chunk(), bad, during_attempt([this, bad](const Status& status) {
                     repairing_ = false;
                     if (status.code() == Errc::nodata) {
                         lost_.insert(bad.begin(), bad.end());
                     } else if (!status.is_ok()) {
                         return lead_.filling_broke_off(status.code());
                     }
                     copy();
                 }));
}

void Filling::send(const Run& run, store::BlockData blocks, const wire::Relative* relative) {
    copied_to_ = lead_.window().end();
    wire::CopyBlocksT message;
    message.config = copy_.grant();
    message.incarnation = host_.incarnation().value;
    message.fill = number_;
    message.as_of = to_wire_ptr(copy_.applied());
    message.first = run.first;
    message.checksums = std::move(blocks.plain);
    for (bool hole : blocks.hole) message.holes.push_back(hole);
    message.lost = blocks.lost;
    if (relative) message.relative = std::make_unique<wire::Relative>(*relative);
    message.reserved = std::move(blocks.reserved);
    const auto meta = host_.store().meta(copy_.chunk());
    if (meta.is_ok()) message.length = meta->length;
    ++copies_;
    sent_bytes_ += blocks.data.size();
    host_.stats().filled_blocks += blocks.data.size() / kBlockSize;
    host_.outside().call_node(
        node_,
        Method::copy_blocks,
        wire::encode<wire::CopyBlocks>(message),
        blocks.data,
        kCallTimeout,
        during_attempt([this, run](const RpcReply& reply) { copied(run, reply); }));
}

void Filling::copied(const Run& run, const RpcReply& rpc) {
    --copies_;
    wire::ReplicaReplyT reply;
    const Errc errc = open_reply(rpc, &reply);
    if (lead_.learn_from_peer(reply.config.get())) return;
    if (errc == Errc::busy) return runs_.push_back(run);  // tick() goes on
    if (errc == Errc::nodata) {  // it cannot share them: data is sent until the next comparison
        relatives_.clear();
        runs_.push_front(run);
        return copy();
    }
    if (errc != Errc::ok) return lead_.filling_broke_off(errc);
    copy();
}

// ------------------------------------------------------------------------------------------ finish

// All blocks are there, and every write whose bytes they may hold is there as a record too; what
// was written meanwhile is on its way in the chain. tick() asks again.
void Filling::finish() {
    if (!joiner || lead_.recovery().has_more_to_write()) return;
    const Window& window = lead_.window();
    if (joiner->acked_count < std::max(window.committed(), copied_to_)) return;
    if (joiner->acked < copy_.commit_point() || joiner->acked > copy_.applied()) {
        // Nobody wrote meanwhile. A whole copy ends with what is committed, or later
        // (confirmation.h): a write of nothing tells the joiner how far it is. If it had more
        // than we its end is a name without bytes, and would win over good copies [5].
        if (joiner->acked_count < window.end()) return;
        NamedWrite nothing;
        nothing.kind = wire::WriteKind::zero;
        const Status status = lead_.submit(std::move(nothing));
        return status.is_ok() ? lead_.send_and_answer() : lead_.filling_broke_off(status.code());
    }
    stage_ = Stage::finishing;
    join_done(true);
}

void Filling::join_done(bool ok) {
    asking_ = true;
    wire::JoinDoneT done;
    done.node = host_.self().value;
    done.incarnation = host_.incarnation().value;
    done.chunk = copy_.chunk().value;
    done.epoch = copy_.config().epoch.value;
    done.joiner = node_.value;
    done.sequence = copy_.applied().sequence;
    done.ok = ok;
    done.copied_bytes = sent_bytes_;
    if (!ok) done.errc = static_cast<uint16_t>(broke_off_);
    wire::NodeOpUnion op;
    op.Set(std::move(done));
    host_.outside().call_metad(
        std::move(op),
        kJoinTimeout,
        during_attempt([this](const Result<wire::ConfigReplyT>& result) { joined(result); }));
}

void Filling::joined(const Result<wire::ConfigReplyT>& result) {
    asking_ = false;
    retry_at_ = host_.loop().now() + kRetry / 2;
    if (!result.is_ok()) return;  // unknown which way it went: tick() asks again
    for (const auto& grant : result->grants) {
        if (!grant || grant->chunk != copy_.chunk().value) continue;
        if (lead_.learn_from(grant.get())) return;  // a new primaryship began
        // The same epoch and another joiner, or none: ours was given up.
        if (grant->epoch == copy_.config().epoch.value && grant->joiner != node_.value) {
            return lead_.change_joiner(NodeId{grant->joiner});
        }
    }
}

}  // namespace lumeofs::replication
