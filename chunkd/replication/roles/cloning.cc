// SPDX-License-Identifier: Apache-2.0
#include "chunkd/replication/roles/cloning.h"

#include <algorithm>

#include "chunkd/replication/roles/primaryship.h"
#include "chunkd/replication/roles/salvage.h"
#include "common/base/checksum.h"

namespace lumeofs::replication {
namespace {

constexpr uint64_t kPiece = uint64_t{1} << 20;
constexpr uint64_t kPiecesUnderWay = 4;  // so much is done in one task of the loop, at most
constexpr uint64_t kSaltedUnderWay = kChunkSize / kMaxIoBytes + 1;  // one sync for a whole chunk
constexpr Nanos kCloneAgain = 200 * kMillisecond;
constexpr Nanos kTellTimeout = 5 * kSecond;

// Zeros complete the last block, so that the write needs none of that block's old contents.
NamedWrite padded_to_block(NamedWrite write) {
    Bytes bytes((write.data.size() / kBlockSize + 1) * kBlockSize);
    std::ranges::copy(write.data.view(), bytes.data());
    write.data = Buffer::copy_of(bytes);
    write.checksums.back() = checksum(write.data.view().last(kBlockSize));
    return write;
}

}  // namespace

Cloning::Cloning(ReplicaHost& host, Primaryship& lead, LocalCopy& copy)
    : host_(host),
      lead_(lead),
      copy_(copy),
      origin_(std::make_shared<Origin>(host, copy.chunk(), copy.config())) {}

void Cloning::go_on() {
    if (std::exchange(posted_, true)) return;
    host_.loop().post(lead_.guarded([this] { step(); }));
}

// With too few members the origin's copies would be given up for fewer.
void Cloning::step() {
    posted_ = false;
    if (lead_.is_over() || !lead_.is_serving()) return;
    load_wanted();
    if (lead_.is_over() || copy_.facts({}).few_members) return;
    if (stage_ != Stage::copying) {
        if (asking_ == 0 && host_.loop().now() >= retry_at_) list(stage_ == Stage::find_data);
        return;
    }
    const Window& window = lead_.window();
    while (!pieces_.empty() && host_.loop().now() >= retry_at_ && !lead_.is_over() &&
           !window.full() &&
           asking_ + window.end() - window.committed() <
               (pieces_.front().salted ? kSaltedUnderWay : kPiecesUnderWay) &&
           lead_.room().find_for_clone(std::min(pieces_.front().length, kPiece))) {
        const Piece piece = pieces_.front();
        pieces_.pop_front();
        piece.data ? fetch(piece) : write(piece, {});
    }
    const bool everywhere = window.all_committed();
    if (pieces_.empty() && asking_ == 0 && everywhere && host_.loop().now() >= retry_at_)
        tell_metad();
}

// Holes stay holes, and reserved space stays reserved (I14).
void Cloning::list(bool data) {
    ++asking_;
    auto listed = [this, data](const wire::ChunkReplyT& reply, const Buffer&) {
        if (has_failed(static_cast<Errc>(reply.errc))) return;
        stage_ = data ? Stage::copying : Stage::find_data;
        if (!data) {
            taken_ = reply.extents;
            return;
        }
        const auto add = [this](uint64_t from, uint64_t to, bool bytes) {
            to = std::min(to, copy_.config().origin_to);
            const bool salted = bytes && copy_.config().lineage.family;
            const uint64_t size = salted ? kMaxIoBytes : kPiece;
            for (uint64_t end = 0; from < to; from = end) {
                end = std::min(to, (from / size + 1) * size);
                if (end - from > kBlockSize)
                    end -= end % kBlockSize;  // a part of a block goes alone
                pieces_.push_back({from, end - from, bytes, salted && end % kBlockSize == 0});
            }
        };
        auto next = reply.extents.begin();
        for (const wire::Range& range : std::exchange(taken_, {})) {
            uint64_t at = range.offset();
            const uint64_t end = at + range.length();
            for (; next != reply.extents.end() && next->offset() < end; ++next) {
                add(at, next->offset(), false);
                at = std::max(at, next->offset() + next->length());
            }
            add(at, end, false);
        }
        for (const wire::Range& range : reply.extents)
            add(range.offset(), range.offset() + range.length(), true);
    };
    origin_->ask({0, kChunkSize, true, !data}, lead_.guarded(std::move(listed)));
}

void Cloning::fetch(const Piece& piece) {
    ++asking_;
    if (piece.salted) return fetch_sums(piece);
    auto fetched = [this, piece](Result<NamedWrite> named) {
        if (has_failed(named.code())) return pieces_.push_front(piece);
        if (!named->data.empty()) write(piece, std::move(*named));
    };
    salvage(origin_, piece.offset, piece.length, lead_.guarded(fetched));
}

void Cloning::fetch_sums(const Piece& piece) {
    auto fetched = [this, piece](const wire::ChunkReplyT& reply, const Buffer&) {
        const auto errc = static_cast<Errc>(reply.errc);
        if (has_failed(errc == Errc::opnotsupp ? Errc::ok : errc)) return pieces_.push_front(piece);
        if (reply.checksums.size() != piece.length / kBlockSize) return queue_as_data(piece);
        NamedWrite named;
        named.salted = true;
        named.checksums = reply.checksums;
        write(piece, std::move(named));
    };
    origin_->ask({.offset = piece.offset, .length = piece.length, .salted = true},
                 lead_.guarded(fetched));
}

void Cloning::queue_as_data(const Piece& piece) {
    for (uint64_t end = piece.offset + piece.length, from = end; end > piece.offset; end = from) {
        from = std::max(piece.offset, (end - 1) / kPiece * kPiece);
        pieces_.push_front({from, end - from, true});
    }
}

void Cloning::load(uint64_t number) {
    if (!loading_.contains(number) && wanted_.insert(number).second) go_on();
}

void Cloning::load_wanted() {
    if (host_.loop().now() < retry_at_) return;
    Window& window = lead_.window();
    for (const uint64_t number : std::exchange(wanted_, {})) {
        if (number < window.first() || !window.at(number).salted || !loading_.insert(number).second)
            continue;
        ++asking_;
        auto loaded = [this, number, &window](Result<NamedWrite> named) {
            loading_.erase(number);
            if (has_failed(named.code()) || number < window.first()) return;
            window.add_data(number, std::move(*named));
            lead_.send_and_answer();
        };
        const NamedWrite& named = window.at(number);
        salvage(origin_, named.offset, named.length, lead_.guarded(loaded));
    }
}

void Cloning::write(const Piece& piece, NamedWrite named) {
    const auto retry = lead_.guarded([=, this] {
        --asking_;
        if (lead_.is_over()) return;
        write(piece, named);
        go_on();
    });
    store::Access access{copy_.chunk(), piece.offset, piece.length, Use::write};
    access.origin = copy_.config().origin;
    if (!named.salted) access.plain = named.checksums;
    if (!host_.prepare(access, retry)) {
        ++asking_;
        return;
    }
    named.kind = piece.data ? wire::WriteKind::data : wire::WriteKind::reserve;
    named.offset = piece.offset;
    named.length = named.data.empty() ? piece.length : named.data.size();
    named.of_origin = piece.data && named.length % kBlockSize == 0;
    std::vector<uint32_t> bad;
    const Status status = lead_.submit(named, &bad);
    if (status.is_ok()) return lead_.send_and_answer();
    if (status.code() == Errc::nodata && piece.salted) return queue_as_data(piece);
    // The last block of an earlier try is damaged, and no member may have a good copy.
    if (!bad.empty() && named.data.size() % kBlockSize != 0)
        return write(piece, padded_to_block(std::move(named)));
    pieces_.push_front(piece);
    retry_at_ = host_.loop().now() + kCloneAgain;
    if (status.code() == Errc::nospc) lead_.room().refused();
    if (status.code() == Errc::io || status.code() == Errc::poisoned) copy_.trouble.why = Errc::io;
    if (!bad.empty()) host_.repair(copy_.chunk(), bad, [](const Status&) {});
}

// An answer of the origin. True also if this primaryship is over.
bool Cloning::has_failed(Errc errc) {
    --asking_;
    if (lead_.is_over()) return true;
    go_on();
    if (errc != Errc::unavailable) obstacle_ = errc;
    if (errc == Errc::ok) return false;
    retry_at_ = host_.loop().now() + kCloneAgain;
    if (obstacle_ != Errc::ok) lead_.requests().run_waiting();
    return true;
}

void Cloning::tell_metad() {
    // A later recovery would rewrite, and so unshare, all that a member still has in doubt.
    for (const OtherCopy& one : lead_.others())
        host_.outbox().send_commit_point(one.node, copy_.chunk(), copy_.commit_point());
    ++asking_;
    wire::ClonedT done;
    done.node = host_.self().value;
    done.incarnation = host_.incarnation().value;
    done.chunk = copy_.chunk().value;
    done.epoch = copy_.config().epoch.value;
    done.reached = to_wire_ptr(copy_.commit_point());
    wire::NodeOpUnion op;
    op.Set(std::move(done));
    auto told = [this](const Result<wire::ConfigReplyT>& reply) {
        --asking_;
        retry_at_ = host_.loop().now() + kCloneAgain;
        if (!reply.is_ok() || lead_.is_over()) return;
        if (reply->grants.empty()) return host_.outbox().ask_config(copy_.chunk());
        lead_.learn_from(reply->grants.front().get());
    };
    host_.outside().call_metad(std::move(op), kTellTimeout, lead_.guarded(std::move(told)));
}

}  // namespace lumeofs::replication
