// SPDX-License-Identifier: Apache-2.0
// ChunkClient's reads: choice of the member, moving on, hedging.
#include <algorithm>
#include <utility>

#include "client/rpc/chunk_client.h"
#include "client/rpc/chunk_read.h"
#include "common/base/log.h"
#include "common/base/planted_bug.h"
#include "common/wire/codec.h"
#include "common/wire/method.h"
#include "common/wire/pieces.h"
#include "common/wire/stripe.h"

namespace lumeofs::client {
namespace {

constexpr Nanos kHedgeMin = 20 * kMillisecond;
constexpr Nanos kGiveUpOn = 500 * kMillisecond;  // of silence: then the budget does not count
constexpr Nanos kAvoid = 2 * kSecond;
constexpr uint64_t kHedgeShare = 20;  // at most one byte in so many is hedged
constexpr uint64_t kHedgeBurstBytes = kMaxIoBytes;

// Beyond what the chunk has, or what the file shows of it: zeros.
Buffer padded(Buffer bytes, uint64_t length) {
    if (bytes.size() >= length) return bytes;
    Buffer all = Buffer::allocate(length);
    std::fill(
        std::ranges::copy(bytes.view(), all.mutable_data()).out, all.mutable_data() + length, 0);
    return all;
}

bool ends_reading(const Status& of_metad) {
    const Errc code = of_metad.code();
    return code == Errc::noent || code == Errc::stale || code == Errc::acces;
}

}  // namespace

void ChunkClient::read(Origin origin,
                       ChunkPtr chunk,
                       uint64_t offset,
                       uint64_t length,
                       Done<Buffer> done,
                       std::function<bool()> wanted,
                       std::function<bool()> cancelled) {
    const uint64_t valid_to = chunk->grant.valid_to;
    if (offset + length > valid_to && !planted_bug("client.reads_beyond_valid_to")) {
        if (offset >= valid_to) return done(padded({}, length));
        const auto pad = [length, done = std::move(done)](const Result<Buffer>& bytes) {
            done(bytes ? padded(*bytes, length) : bytes);
        };
        return read(origin,
                    std::move(chunk),
                    offset,
                    valid_to - offset,
                    pad,
                    std::move(wanted),
                    std::move(cancelled));
    }
    const ReadPtr read = new_read(origin, std::move(chunk), {offset, length}, std::move(done));
    read->wanted = std::move(wanted);
    read->cancelled = std::move(cancelled);
    start_read(read);
}

void ChunkClient::sums(InodeId ino, ChunkPtr chunk, DataRange range, Done<Buffer> done) {
    const ReadPtr read = new_read(ino, std::move(chunk), range, std::move(done));
    read->sums_only = true;
    start_read(read);
}

ChunkClient::ReadPtr ChunkClient::new_read(Origin origin,
                                           ChunkPtr chunk,
                                           DataRange range,
                                           Done<Buffer> done) {
    auto read = std::make_shared<Read>(loop_);
    read->origin = origin;
    read->chunk = std::move(chunk);
    read->offset = range.offset;
    read->length = range.length;
    read->done = std::move(done);
    // The same megabytes go to the same member, which may have them in memory.
    // A stream's default window of 16 MiB has a run for each of three replicas. They take turns
    // with the odd megabyte, or one disk would hold the others up.
    const uint64_t mib = range.offset >> 20;
    const bool is_small = range.length <= FlowWindow::kSmallBytes;
    read->start = read->chunk->grant.chunk + (is_small ? mib / 4 : (3 * mib + mib / 16 % 3) / 16);
    read->settled = events_.reads_settled(origin.ino) && !read->chunk->grant.stripe;
    if (read->settled) read->start = 0;
    hedge_bytes_ = std::min(hedge_bytes_ + range.length / kHedgeShare, kHedgeBurstBytes);
    read->serial = ++read_count_;
    reads_.emplace(read->serial, read);
    return read;
}

void ChunkClient::finish_read(const ReadPtr& read, Result<Buffer> result) {
    read->slow.stop();
    reads_.erase(read->serial);
    const Done<Buffer> done = std::exchange(read->done, nullptr);
    done(std::move(result));
}

void ChunkClient::start_read(const ReadPtr& read) {
    if (read->rounds > 0 && read->wanted && !read->wanted()) return finish_read(read, Errc::intr);
    read->asked.clear();
    read->redirect = 0;
    read->under_way = 0;
    read->all_corrupt = true;
    read->beyond_repair = false;
    ++read->round_number;
    ask_next(read);
}

uint64_t ChunkClient::pick_member(const Read& read) {
    const auto& members = read.chunk->grant.members;
    // The node of the shard has the bytes; any other has to make them of K shards.
    if (const auto& sent = read.chunk->grant.stripe) {
        const Result<Stripe> stripe = stripe_of(sent.get());
        if (stripe && stripe->blocks > 0) {
            const uint64_t holder = stripe->nodes[stripe->shard_at(read.offset)].value;
            const auto it = nodes_.find(holder);
            const bool is_well = it != nodes_.end() && it->second.avoid_until <= loop_.now();
            if (is_well && !read.was_asked(holder)) return holder;
        }
    }
    if (read.redirect != 0 && !read.was_asked(read.redirect)) return read.redirect;
    enum Rank : uint8_t { local, same_zone, remote, avoided, none };
    const auto rank_of = [&](uint64_t id) {
        const auto it = nodes_.find(id);
        if (read.was_asked(id)) return none;
        if (it == nodes_.end() || it->second.avoid_until > loop_.now()) return avoided;
        if (read.settled) return remote;  // the primary comes first
        if (it->second.is_local) return local;
        return !events_.zone.empty() && it->second.zone == events_.zone ? same_zone : remote;
    };
    Rank best = none;
    std::vector<uint64_t> nearest;
    for (size_t i = 0; i < members.size(); ++i) {
        const uint64_t node = members[(read.start + i) % members.size()];
        const Rank rank = rank_of(node);
        if (rank < best) nearest.clear();
        best = std::min(best, rank);
        if (rank == best) nearest.push_back(node);
    }
    if (best == none) return 0;
    if (read.settled) return nearest.front();
    // For a small read, flash in the same zone beats a hard disk in this host.
    if (best == local && read.length <= FlowWindow::kSmallBytes) {
        for (const uint64_t node : members) {
            if (rank_of(node) == (events_.zone.empty() ? remote : same_zone))
                nearest.push_back(node);
        }
    }
    return replicas_.pick(read.chunk->latencies, nearest, read.length, read.start / members.size());
}

void ChunkClient::ask_next(const ReadPtr& read) {
    const uint64_t node = pick_member(*read);
    if (node == 0) {
        if (read->under_way == 0) next_round(read, Errc::unavailable);
        return;
    }
    ask(read, node);
}

void ChunkClient::ask(const ReadPtr& read, uint64_t node) {
    read->asked.push_back(node);
    ++read->under_way;
    if (read->asked.size() > 1 || read->rounds > 0) ++retries_;
    wire::ReadChunkT request;
    request.grant = std::make_unique<wire::ChunkGrantT>(read->chunk->to_read());
    request.session = events_.writer();
    request.offset = read->offset;
    request.length = read->length;
    request.settled = read->settled;
    request.sums_only = read->sums_only;
    const uint64_t round = read->round_number;
    read->asked_at = loop_.now();
    // A hedge of an erasure-coded chunk would cost K reads.
    read->may_hedge = read->asked.size() == 1 && !read->chunk->grant.stripe && !request.settled;
    watch_read(read,
               read->may_hedge ? std::clamp(usual_read_ * 4, kHedgeMin, kGiveUpOn) : kGiveUpOn);
    const uint64_t bytes = read->sums_only ? 0 : read->length;
    using enum Read::Request;
    const auto state = read->request =
        std::make_shared<Read::Request>(bytes > FlowWindow::kSmallBytes ? queued : sent);
    const auto sent_at = std::make_shared<Nanos>(read->asked_at);
    auto needed = [this, read, state, sent_at] {
        *sent_at = loop_.now();
        if (*state == queued && read->cancelled && read->cancelled()) {
            *state = withdrawn;
            later(0, [this, read] {
                if (read->done) finish_read(read, Errc::intr);
            });
        }
        if (*state == queued) *state = sent;
        return read->done && *state == sent;
    };
    auto answered = [=, this, began = read->asked_at](Status status, auto reply, Buffer payload) {
        if (*state == withdrawn) return;
        *state = sent;
        if (status.is_ok() && !payload.empty() && !read->settled && !read->chunk->grant.stripe)
            replicas_.note(read->chunk->latencies, node, bytes, loop_.now() - *sent_at);
        if (round == read->round_number) --read->under_way;
        if (!read->done) return;
        on_read(read, node, began, std::move(status), std::move(reply), std::move(payload));
    };
    transfer(node,
             read->chunk->grant.chunk,
             {static_cast<uint16_t>(Method::read_chunk),
              wire::encode<wire::ReadChunk>(request),
              {},
              bytes,
              needed,
              answered,
              read->origin.user});
}

// A request that has not left yet changes its server at no cost.
bool ChunkClient::move_to_idle_member(const ReadPtr& read) {
    for (const uint64_t member : read->chunk->grant.members) {
        const auto node = nodes_.find(member);
        if (read->was_asked(member) || node == nodes_.end()) continue;
        if (node->second.connections->is_full_of_reads() || node->second.avoid_until > loop_.now())
            continue;
        *read->request = Read::Request::withdrawn;
        read->asked.pop_back();
        --read->under_way;
        ask(read, member);
        return true;
    }
    return false;
}

void ChunkClient::watch_read(const ReadPtr& read, Nanos wait) {
    // A task on the loop can keep the read alive for longer than this client.
    read->slow.start(wait, lifetime_.guard([this, weak = std::weak_ptr<Read>(read)] {
        if (auto strong = weak.lock()) on_slow(strong);
    }));
}

// Where all reads are slow, a server that is busy with its disk is silent for longer.
Nanos ChunkClient::silence_limit() const {
    return std::clamp(2 * usual_read_, kGiveUpOn, kRpcTimeout);
}

// A server that delivers is only busy, and a second request would add to the load. So a late read
// is hedged within the budget, and only a silent server is given up.
void ChunkClient::on_slow(const ReadPtr& read) {
    if (!read->done || read->asked.empty()) return;
    const auto node = nodes_.find(read->asked.back());
    if (node == nodes_.end()) return ask_next(read);
    const Nanos now = loop_.now();
    const bool is_queued = *read->request == Read::Request::queued;
    if (is_queued && read->may_hedge && move_to_idle_member(read)) return;
    // Small reads have no window that bounds their queue, and are cheap to repeat.
    const Nanos progress =
        read->length > FlowWindow::kSmallBytes ? node->second.connections->last_progress() : 0;
    const Nanos silence = now - std::max(read->asked_at, progress);
    if (silence >= silence_limit()) {
        node->second.avoid_until = now + kAvoid;
        return ask_next(read);
    }
    const bool is_late = !is_queued && now - read->asked_at >= 3 * usual_read_;
    if (read->may_hedge && is_late && hedge_bytes_ >= read->length) {
        hedge_bytes_ -= read->length;
        return ask_next(read);
    }
    watch_read(read, std::min(silence_limit() - silence, FlowWindow::kQueueTime));
}

void ChunkClient::on_read(const ReadPtr& read,
                          uint64_t node,
                          Nanos sent,
                          Status status,
                          wire::ChunkReplyT reply,
                          Buffer payload) {
    if (status.is_ok() && read->sums_only) {
        const View sums(reinterpret_cast<const uint8_t*>(reply.checksums.data()),
                        reply.checksums.size() * sizeof(uint64_t));
        return finish_read(read, Buffer::copy_of(sums));
    }
    if (status.is_ok() &&
        (payload.size() > read->length || !pieces_match(read->offset, payload, reply.checksums))) {
        ++corrupt_replies_;
        LFS_LOG(warn,
                "chunkd {} sent bytes of chunk {} that do not match their checksum",
                node,
                read->chunk->grant.chunk);
        status = Status(Errc::corrupt, "checksum mismatch");
    }
    if (status.is_ok()) {
        usual_read_ = usual_read_ - usual_read_ / 16 + (loop_.now() - sent) / 16;
        // A preferred replica that lost against a hedge must not keep getting all reads.
        const auto first = read->under_way > 0 && !read->asked.empty() ? nodes_.find(read->asked[0])
                                                                       : nodes_.end();
        if (first != nodes_.end() && first->first != node &&
            (first->second.is_local || !events_.zone.empty()))
            first->second.avoid_until =
                std::max(first->second.avoid_until, loop_.now() + kGiveUpOn);
        return finish_read(read, padded(std::move(payload), read->length));
    }
    const Errc code = status.code();
    read->has_timed_out |= code == Errc::timeout;
    if (code == Errc::nodata) return finish_read(read, every_copy_lost(read->chunk->grant.chunk));
    // nospc: a write to this range of a snapshot cannot be decided on a full cluster.
    if (code == Errc::inval || code == Errc::acces || code == Errc::perm || code == Errc::nospc)
        return finish_read(read, status);
    // A chunkd with an old time or key refuses a new one, too: then another is asked.
    if (code == Errc::no_capability && !std::exchange(read->is_renewed, true)) {
        read->slow.stop();
        return renew(read->origin.ino,
                     read->chunk,
                     read->offset + read->length,
                     false,
                     [=, this](auto told) {
                         if (read->done) told.is_ok() ? start_read(read) : finish_read(read, told);
                     });
    }
    if (reply.grant && adopt_configuration(read->chunk->grant, *reply.grant)) {
        ++read->rounds;
        return start_read(read);
    }
    if (reply.redirect != 0)
        read->redirect = reply.redirect;
    else if (code != Errc::corrupt) {
        read->all_corrupt = false;
    }
    // The primary has got as far as reading: the range is settled, and others may have it whole.
    if (code == Errc::corrupt) read->settled = false;
    // The node of a shard has asked all others before it says so.
    if (code == Errc::corrupt && read->chunk->grant.stripe) {
        read->beyond_repair = true;
    } else if (code != Errc::newer_epoch && code != Errc::stale_epoch && code != Errc::not_member) {
        if (auto it = nodes_.find(node); it != nodes_.end()) {
            it->second.avoid_until = loop_.now() + kAvoid;
        }
    }
    ask_next(read);
}

void ChunkClient::next_round(const ReadPtr& read, Errc why) {
    if (!(read->all_corrupt || read->beyond_repair) || read->asked.empty()) {
        read->corrupt_since = 0;
    } else if (read->corrupt_since == 0) {
        read->corrupt_since = loop_.now();
    } else if (loop_.now() - read->corrupt_since >= kHealPatience) {
        return finish_read(read, every_copy_damaged(read->chunk->grant.chunk));
    }
    const int rounds = ++read->rounds;
    read->is_renewed = false;
    const Nanos wait = std::min<Nanos>(5 * kMillisecond << std::min(rounds, 6), 200 * kMillisecond);
    read->slow.stop();
    auto again = [this, read, wait](const Status& told) {
        if (!read->done) return;
        if (ends_reading(told)) return finish_read(read, told);
        later(wait, [this, read] {
            if (read->done) start_read(read);
        });
    };
    // A quick first failure may be a restart, so metad is asked only after a second one.
    if (rounds < 2 && !read->has_timed_out) return again(ok_status());
    // If members send us to the primary, it is what we wait for.
    const bool sent_on = read->redirect != 0;
    const uint64_t first = read->asked.empty() ? 0 : read->asked.front();
    report(read->origin.ino, read->chunk, sent_on ? read->redirect : first, why, again);
}

void ChunkClient::extents(InodeId ino,
                          ChunkPtr chunk,
                          ExtentsOf what,
                          Done<std::vector<DataRange>> done) {
    const uint64_t valid_to = chunk->grant.valid_to;
    if (what.range.offset >= valid_to) return done(std::vector<DataRange>());
    what.range.length = std::min(what.range.length, valid_to - what.range.offset);
    const auto& members = chunk->grant.members;
    const uint64_t node = members[++last_try_ % members.size()];
    ask_extents(ino, std::move(chunk), node, false, what, std::move(done));
}

void ChunkClient::ask_extents(InodeId ino,
                              ChunkPtr chunk,
                              uint64_t node,
                              bool redirected,
                              ExtentsOf what,
                              Done<std::vector<DataRange>> done) {
    wire::ChunkExtentsT request;
    request.grant = std::make_unique<wire::ChunkGrantT>(chunk->to_read());
    request.session = events_.writer();
    request.offset = what.range.offset;
    request.length = what.range.length;
    request.reserved_too = what.reserved_too;
    request.settled = events_.reads_settled(ino);
    auto answered = [this, ino, chunk, what, node, redirected, done = std::move(done)](
                        const Status& status, wire::ChunkReplyT reply, const Buffer&) mutable {
        if (status.is_ok()) {
            std::vector<DataRange> ranges;
            for (const wire::Range& extent : reply.extents) {
                ranges.push_back({extent.offset(), extent.length()});
            }
            return done(std::move(ranges));
        }
        if (status.code() == Errc::nodata) return done(every_copy_lost(chunk->grant.chunk));
        if (status.code() == Errc::nospc) return done(status);
        // Only the primary may tell of undecided writes.
        if (reply.redirect != 0 && !redirected) {
            return ask_extents(ino, chunk, reply.redirect, true, what, std::move(done));
        }
        auto again = [this, ino, chunk, what, done = std::move(done)](const Status& told) mutable {
            if (ends_reading(told)) return done(told);
            later(50 * kMillisecond,
                  [=, this]() mutable { extents(ino, chunk, what, std::move(done)); });
        };
        if (reply.grant && adopt_configuration(chunk->grant, *reply.grant)) {
            return again(ok_status());
        }
        if (status.code() == Errc::no_capability)
            return renew(ino, chunk, what.range.end(), false, std::move(again));
        report(ino, chunk, node, status.code(), std::move(again));
    };
    transfer(node,
             chunk->grant.chunk,
             {static_cast<uint16_t>(Method::chunk_extents),
              wire::encode<wire::ChunkExtents>(request),
              {},
              0,
              {},
              std::move(answered)});
}

}  // namespace lumeofs::client
