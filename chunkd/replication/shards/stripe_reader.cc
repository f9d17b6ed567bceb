// SPDX-License-Identifier: Apache-2.0
#include "chunkd/replication/shards/stripe_reader.h"

#include <algorithm>
#include <set>

#include "common/base/log.h"
#include "common/coding/code.h"
#include "common/wire/codec.h"
#include "common/wire/pieces.h"

namespace lumeofs::replication {

namespace {

constexpr Nanos kAskAllShards = 250 * kMillisecond;  // a client waits twice as long for us
constexpr Nanos kAvoidHolder = 3 * kSecond;
constexpr uint32_t kBlocksPerRead = kMaxIoBytes / kBlockSize;

store::BlockData joined(store::BlockData head, const store::BlockData& tail) {
    Buffer both = Buffer::allocate(head.data.size() + tail.data.size());
    std::memcpy(both.mutable_data(), head.data.data(), head.data.size());
    std::memcpy(both.mutable_data() + head.data.size(), tail.data.data(), tail.data.size());
    head.data = std::move(both);
    head.plain.insert(head.plain.end(), tail.plain.begin(), tail.plain.end());
    head.hole.insert(head.hole.end(), tail.hole.begin(), tail.hole.end());
    return head;
}

BlocksDone behind(store::BlockData head, BlocksDone done) {
    return [head = std::move(head), done = std::move(done)](const Result<store::BlockData>& tail) {
        done(tail ? joined(head, *tail) : tail);
    };
}

// Bytes that only go into the code are not `checked`: its outcome is.
Result<store::BlockData> blocks_in(RpcReply rpc, const ShardRange& range, bool checked) {
    LFS_TRY(rpc.status);
    auto reply = wire::decode<wire::CompareReply>(rpc.body);
    if (!reply || reply->checksums.size() != range.count || reply->holes.size() != range.count ||
        rpc.payload.size() != range.count * kBlockSize ||
        (checked && !pieces_match(0, rpc.payload, reply->checksums))) {
        return Status(Errc::unavailable, "blocks of a shard arrived damaged");
    }
    return store::BlockData{
        range.first, std::move(rpc.payload), std::move(reply->checksums), reply->holes, {}};
}

}  // namespace

wire::ShardBlocksT shard_message(const Stripe& stripe, const ShardRange& range) {
    wire::ShardBlocksT message;
    message.stripe = to_wire_ptr(stripe);
    message.index = range.shard;
    message.first = range.first;
    message.count = range.count;
    return message;
}

struct StripeReader::Search {
    Stripe stripe;
    ShardRange range;
    Way way = Way::holder_first;
    BlocksDone done;                 // empty when the search is over
    std::vector<uint32_t> to_ask;    // shards, the next one last
    std::set<uint32_t> asked;        // without an answer yet
    std::map<uint32_t, Buffer> got;  // for the code
    uint32_t damaged = 0;            // shards that lack some of it for sure
    uint32_t with_bad_block = 0;     // those of them that are present
    uint32_t given_up = 0;           // unreachable, and in `offline`
    std::vector<uint64_t> offline;
    uint64_t key = 0;  // of the client
    bool is_timed = false, is_late = false;

    bool is_enough(uint32_t shard) const {
        return shard == range.shard || range.first >= stripe.part();
    }
    bool expects_enough() const {
        return got.size() + asked.size() >= stripe.k ||
               std::ranges::any_of(asked, [this](uint32_t shard) { return is_enough(shard); });
    }
};

void StripeReader::read(const Stripe& stripe,
                        uint64_t offset,
                        uint64_t length,
                        Way way,
                        BlocksDone done,
                        uint64_t key) {
    const auto first = static_cast<uint32_t>(offset / kBlockSize);
    const auto count = static_cast<uint32_t>(piece_count(offset, length));
    if (first >= stripe.blocks) return done(filled_up({first, {}, {}, {}, {}}, count));
    ShardRange range{first / stripe.part(), first % stripe.part(), 0};
    range.count = std::min({count, stripe.part() - range.first, kBlocksPerRead});
    const auto fetched = [=, this](Result<store::BlockData> head) {
        if (head) head->first_block = first;
        if (!head || range.count == count) return done(std::move(head));
        read(stripe,
             (first + range.count) * kBlockSize,
             (count - range.count) * kBlockSize,
             Way::holder_first,
             behind(std::move(*head), done),
             key);
    };
    fetch(stripe, range, way, fetched, {}, key);
}

void StripeReader::sums(const Stripe& stripe,
                        const ShardRange& range,
                        std::function<void(Result<ShardSums>)> done) {
    fetch(stripe, table_for(stripe, range), Way::holder_last, [=](const auto& table) {
        if (!table) return done(table.status());
        done(sums_in(*table, stripe, range));
    });
}

void StripeReader::fetch(const Stripe& stripe,
                         const ShardRange& range,
                         Way way,
                         BlocksDone done,
                         const std::vector<uint64_t>& offline,
                         uint64_t key) {
    const auto search = std::make_shared<Search>();
    search->stripe = stripe;
    search->range = range;
    search->way = way;
    search->offline = offline;
    search->key = key;
    search->done = std::move(done);
    const auto rank = [&](uint32_t shard) {
        const NodeId node = stripe.nodes[shard];
        const bool is_holder = shard == range.shard;
        if (node == host_.self()) return is_holder ? 0 : 2;
        const auto avoided = avoid_until_.find(node);
        if (avoided != avoid_until_.end() && avoided->second > host_.loop().now()) return 5;
        return !is_holder ? 3 : way == Way::holder_first ? 1 : 4;
    };
    for (uint32_t shard = 0; shard < stripe.width(); ++shard) search->to_ask.push_back(shard);
    std::ranges::stable_sort(search->to_ask, std::greater(), rank);
    ask_more(search);
}

void StripeReader::ask_more(const SearchPtr& search) {
    while (search->done && !search->to_ask.empty() &&
           (search->is_late || !search->expects_enough())) {
        const uint32_t shard = search->to_ask.back();
        search->to_ask.pop_back();
        ask(search, shard);
    }
    if (!search->done) return;
    if (search->asked.empty()) return give_up(*search);
    if (std::exchange(search->is_timed, true)) return;
    host_.loop().after(kAskAllShards, lifetime_.guard([this, weak = std::weak_ptr(search)] {
        const SearchPtr slow = weak.lock();
        if (!slow || !slow->done) return;
        for (uint32_t shard : slow->asked) {
            avoid_until_[slow->stripe.nodes[shard]] = host_.loop().now() + kAvoidHolder;
        }
        slow->is_late = true;
        ask_more(slow);
    }));
}

void StripeReader::ask(const SearchPtr& search, uint32_t shard) {
    const ShardRange range{shard, search->range.first, search->range.count};
    const NodeId node = search->stripe.nodes[shard];
    search->asked.insert(shard);
    if (node == host_.self()) return read_own(search, range);
    host_.outside().call_node(
        node,
        Method::read_shard,
        wire::encode<wire::ShardBlocks>(shard_message(search->stripe, range)),
        {},
        kRpcTimeout,
        lifetime_.guard([this, search, range](RpcReply rpc) {
            search->asked.erase(range.shard);
            const bool checked = search->is_enough(range.shard);
            answered(search, range.shard, blocks_in(std::move(rpc), range, checked));
            ask_more(search);
        }));
}

void StripeReader::read_own(const SearchPtr& search, const ShardRange& range) {
    const ChunkId id = search->stripe.id;
    const auto retry = lifetime_.guard([this, search, range] {
        if (search->done) read_own(search, range);
        ask_more(search);
    });
    const bool hangs = host_.store().load(id).stalled;
    store::Access access{id, range.first * kBlockSize, range.count * kBlockSize, Use::read};
    access.owner = search->key;
    if (!hangs && !host_.prepare(access, retry)) return;
    search->asked.erase(range.shard);
    answered(search, range.shard, hangs ? Status(Errc::busy) : own_.read(search->stripe, range));
}

void StripeReader::answered(const SearchPtr& search,
                            uint32_t shard,
                            Result<store::BlockData> blocks) {
    if (blocks.code() == Errc::corrupt || blocks.code() == Errc::not_found) {
        ++search->damaged;
        if (blocks.code() == Errc::corrupt) ++search->with_bad_block;
    } else if (!blocks) {
        const NodeId node = search->stripe.nodes[shard];
        avoid_until_[node] = host_.loop().now() + kAvoidHolder;
        if (host_.outside().node_removed(node)) {
            ++search->damaged;
        } else if (std::ranges::count(search->offline, node.value) != 0 &&
                   !host_.outside().node_up(node)) {
            ++search->given_up;
        }
    }
    if (!blocks || !search->done) return;
    if (search->is_enough(shard)) return std::exchange(search->done, nullptr)(std::move(blocks));
    search->got[shard] = std::move(blocks->data);
    if (search->got.size() == search->stripe.k) rebuild(*search);
}

void StripeReader::rebuild(Search& search) {
    const ShardRange range = search.range;
    auto compare = [made = blocks_of(coding::derive(search.got, {range.shard})[0], range.first),
                    id = search.stripe.id,
                    done = std::exchange(search.done, nullptr)](const Result<ShardSums>& stored) {
        if (!stored) return done(stored.status());
        const ShardSums found = sums_of(made);
        const uint64_t of_zeros = filled_up({}, 1).plain[0];
        store::BlockData blocks = made;
        for (size_t i = 0; i < found.size(); ++i) {
            blocks.hole[i] = (*stored)[i] == kHoleSum;
            if (found[i] == (blocks.hole[i] ? of_zeros : (*stored)[i])) continue;
            LFS_LOG(error, "stripe {}: its shards do not give what was encoded", id.value);
            return done(Status(Errc::corrupt, "the shards do not fit together"));
        }
        done(std::move(blocks));
    };
    search.got.clear();
    sums(search.stripe, range, std::move(compare));
}

void StripeReader::give_up(Search& search) {
    const BlocksDone done = std::exchange(search.done, nullptr);
    const auto [shard, first, count] = search.range;
    const Stripe& stripe = search.stripe;
    if (search.with_bad_block > 0 && count > 1) {
        const ShardRange rest{shard, first + count / 2, count - count / 2};
        return fetch(
            stripe,
            {shard, first, count / 2},
            search.way,
            [this, stripe, rest, done, way = search.way, offline = search.offline](
                Result<store::BlockData> head) {
                if (!head) return done(std::move(head));
                fetch(stripe, rest, way, behind(std::move(*head), done), offline);
            },
            search.offline);
    }
    const bool is_table = first >= stripe.part();
    if (!is_table && search.damaged + search.given_up > stripe.m() &&
        search.got.size() + search.with_bad_block >= stripe.k) {
        return done(Status(Errc::nodata, "a block is damaged in too many shards"));
    }
    if (search.damaged > (is_table ? stripe.width() - 1 : stripe.m())) {
        return done(Status(Errc::corrupt, "too many shards are damaged or gone"));
    }
    done(Status(Errc::unavailable, "too few shards are online"));
}

}  // namespace lumeofs::replication
