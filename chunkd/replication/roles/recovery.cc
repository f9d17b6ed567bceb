// SPDX-License-Identifier: Apache-2.0
#include "chunkd/replication/roles/recovery.h"

#include <algorithm>
#include <set>

#include "chunkd/replication/base/slices.h"
#include "chunkd/replication/roles/primaryship.h"
#include "common/base/log.h"
#include "common/base/planted_bug.h"

namespace lumeofs::replication {
namespace {

constexpr uint64_t kSettlePiece = uint64_t{1} << 20;

void to_whole_blocks(uint64_t* offset, uint64_t* length) {
    if (*length == 0) return;
    const uint64_t end = (*offset + *length + kBlockSize - 1) / kBlockSize * kBlockSize;
    *offset -= *offset % kBlockSize;
    *length = end - *offset;
}

}  // namespace

// ------------------------------------------------------------------------------------------ asking

void Recovery::begin() {
    for (OtherCopy& one : lead_.others()) ask(one);
    if (lead_.others().empty()) settle();
}

void Recovery::tick(Nanos now) {
    for (OtherCopy& one : lead_.others()) {
        if (one.gathered || one.asking || now < one.retry_at || lead_.is_joining()) continue;
        // A member that is gone is asked when there is a link again: peer_up().
        const bool gone = one.trouble == OtherCopy::Trouble::down;
        if (!gone || host_.outside().node_up(one.node)) ask(one);
    }
    if (settling_) return lead_.send_and_answer();
    settle();
}

void Recovery::ask(OtherCopy& member) {
    member.asking = true;
    auto done = [this, node = member.node](const Result<wire::GatheredChunkT>& result) {
        gathered(node, result);
    };
    host_.outbox().gather(
        member.node, copy_.chunk(), copy_.config(), lead_.guarded(std::move(done)));
}

void Recovery::gathered(NodeId node, const Result<wire::GatheredChunkT>& result) {
    OtherCopy& member = *lead_.find(node);
    member.asking = false;
    if (!result.is_ok()) return lead_.failed(member, result.code());
    if (const Errc errc = static_cast<Errc>(result->errc); errc != Errc::ok) {
        if (lead_.learn_from_peer(result->config.get())) return;
        return lead_.failed(member, errc);
    }
    if (settling_) return lead_.begin_anew();  // without it: its list counts too
    member.heard(*result);
    if (we_went_back(member)) return;
    const bool equal = copy_.whole() && member.is_whole() && member.acked == copy_.applied();
    if (!copy_.confirmed() && equal && confirmation_.measure() && copy_.whole()) {
        copy_.confirm();
        lead_.requests().run_waiting();
    }
    settle();
}

OwnEnd Recovery::own_end() const {
    return {copy_.whole(), copy_.applied(), copy_.commit_point(), confirmation_.reached()};
}

// True, and known from now on, if a member has seen more committed than we have.
bool Recovery::we_went_back(const OtherCopy& member) {
    if (!went_back(own_end(), member) || trusts_its_disk()) return false;
    LFS_LOG(error,
            "chunk {}: this copy ends before what was committed: its disk lost writes that it had "
            "answered for. Another member takes over",
            copy_.chunk().value);
    copy_.trouble.why = Errc::not_found;
    copy_.lose_end();
    host_.wake(copy_.chunk());
    return true;
}

bool Recovery::all_gathered() const {
    const std::vector<OtherCopy>& others = lead_.others();
    return std::all_of(
        others.begin(), others.end(), [](const OtherCopy& one) { return one.gathered; });
}

bool Recovery::has_decided() const {
    const WriteName last = copy_.durable();
    return last.epoch == copy_.config().epoch && last.incarnation == host_.incarnation();
}

// A member has not answered, and may do so yet.
bool Recovery::still_awaited() const {
    const Nanos now = host_.loop().now();
    const std::vector<OtherCopy>& others = lead_.others();
    return std::any_of(others.begin(), others.end(), [&](const OtherCopy& one) {
        const Nanos patience = loss_.patience();
        // The short wait is for a node, not for each of its chunks.
        const bool away = patience == kDownPatience && one.trouble == OtherCopy::Trouble::down &&
                          host_.outside().node_away(one.node, patience);
        return !one.gathered && !away && !one.gone_for(patience, now);
    });
}

// ----------------------------------------------------------------------------------------- judging

// Metad may be unable to take out a member that is gone before the joiner is in
// (min_write_replicas). So what is in doubt gets its new names without that member, and the joiner
// is filled with them; nothing is committed, and we do not serve, before it has answered or is out
// [5, 11]. If we have no copy and no data was ever committed, there is nothing to fill it with: no
// write was answered without us.
bool Recovery::may_settle() {
    if (all_gathered()) return true;
    if (hurried_ && copy_.whole() && copy_.confirmed()) return true;
    if (!copy_.config().joiner || planted_bug("chunkd.fills_only_serving") || still_awaited()) {
        return false;
    }
    return copy_.has() ? copy_.whole() : loss_.nothing_committed();
}

void Recovery::settle() {
    if (settling_ || lead_.is_serving() || lead_.is_over()) return;
    if (!may_settle()) return loss_.look();
    // "All have it" includes our own disk; the answer of the disk calls us again.
    if (copy_.has() && copy_.durable() < copy_.applied()) return;
    if (copy_.whole() && !confirmation_.measure()) return;
    if (!keeps_lead() || !members_have_all()) return;
    settling_ = true;
    bool equal = all_gathered();
    for (const OtherCopy& one : lead_.others()) equal = equal && one.acked == copy_.applied();
    if (!equal) {
        list_ranges();
        return write_ranges();
    }
    // Same last write, hence the same writes: everything in doubt is on every member.
    if (copy_.applied().sequence != 0) copy_.commit(copy_.applied());
    lead_.serve();
}

// A primary without a copy gives up no other member, which may have the last one; and leaves the
// lead to one that is known to have a copy.
bool Recovery::may_judge() {
    if (lead_.is_serving() || copy_.whole()) return true;
    for (const OtherCopy& one : lead_.others()) {
        if (!one.gathered || !one.has_data(confirmation_.reached())) continue;
        copy_.trouble.unless_known(Errc::not_found);
        return false;
    }
    return host_.is_new(copy_.chunk()) || (!still_awaited() && loss_.nothing_committed());
}

bool Recovery::keeps_lead() {
    switch (plan_lead(own_end(), lead_.others())) {
        case Lead::keep: return true;
        case Lead::find_rest: return loss_.go_on_from_what_is_left();
        case Lead::step_out: copy_.trouble.unless_known(Errc::not_found); break;
        case Lead::hand_over:
            if (trusts_its_disk()) return true;
            copy_.trouble.unless_known(Errc::gap);
    }
    host_.wake(copy_.chunk());
    return false;
}

// False if recovery cannot go on: a whole copy is missing where there should be one.
bool Recovery::members_have_all() {
    // A member without a copy is fine only while all that was ever written is in doubt (and so will
    // be sent again): otherwise it has lost what it had acknowledged. Nor can it lack anything of a
    // chunk that was never written.
    const auto own = host_.store().meta(copy_.chunk());
    const bool nothing_lacks = (copy_.from_start() && (copy_.applied().sequence == 0 ||
                                                       copy_.commit_point().sequence == 0)) ||
                               (copy_.applied().sequence == 0 && own.is_ok() && own->length == 0);
    for (OtherCopy& one : lead_.others()) {
        if (!lacks_committed(own_end(), one, nothing_lacks)) continue;
        one.gathered = false;
        lead_.failed(one, Errc::not_found);
        return false;
    }
    return true;
}

// ---------------------------------------------------------------------------------------- settling

// Ranges in doubt anywhere: ours carry their (session, number) on, so that the repeat finds them
// done; those that only others have are undone there. Whole blocks, so that nobody needs an old
// block of his own for it. If nothing is in doubt, and the copies end with different writes all the
// same, a write of nothing gives them one end again.
void Recovery::list_ranges() {
    auto own = host_.store().in_doubt(copy_.chunk());
    if (!own.is_ok()) {
        copy_.trouble.why = own.code();
        settling_ = false;  // tried again, unless another node leads first
        return;
    }
    std::set<WriteName> seen;
    // An earlier settlement that was not committed has left the same ranges once more.
    std::set<Range> listed;
    for (const store::InDoubt& one : *own) {
        seen.insert(one.name);
        Range range;
        range.offset = one.offset;
        range.length = one.kind == store::RecordKind::truncate ? 0 : one.length;
        to_whole_blocks(&range.offset, &range.length);
        // Of before we were filled: the bytes are another's, so the repeat must be done.
        const bool gone = copy_.voids().contains(one.session, one.write_no);
        (gone ? range.void_session : range.session) = one.session;
        (gone ? range.void_write_no : range.write_no) = one.write_no;
        if (range.length == 0 || !listed.insert(range).second) continue;
        if (!gone) range.lowest_outstanding = one.lowest_outstanding;
        ranges_.push_back(range);
    }
    for (const OtherCopy& member : lead_.others()) {
        for (const wire::DoubtfulWrite& one : member.facts.in_doubt) {
            if (one.length() == 0 || !seen.insert(from_wire(&one.name())).second) continue;
            Range range;
            range.offset = std::min(one.offset(), kChunkSize);
            range.length = std::min(one.length(), kChunkSize - range.offset);
            to_whole_blocks(&range.offset, &range.length);
            range.void_session = SessionId{one.session()};
            range.void_write_no = one.write_no();
            if (range.length != 0) ranges_.push_back(range);
        }
    }
    if (ranges_.empty()) ranges_.emplace_back();
}

// A joiner needs all of it, also when nothing leaves the window because a member is gone.
bool Recovery::may_write() const {
    return !ranges_.empty() && !repairing_ && !fetching_ &&
           (lead_.filling() || !lead_.window().full());
}

void Recovery::write_ranges() {
    while (may_write()) {
        Range& range = ranges_.front();
        const uint64_t length = std::min(range.length, kSettlePiece);
        const auto retry = lead_.guarded([this] {
            fetching_ = false;
            if (!lead_.is_over()) go_on();
        });
        fetching_ = !host_.prepare({copy_.chunk(), 0, kSettlePiece, Use::write}, retry) ||
                    !host_.prepare({copy_.chunk(), range.offset, length, Use::read}, retry);
        if (fetching_) break;
        const Status status = write_piece(range, length);
        if (!status.is_ok()) {
            if (repairing_) break;
            if (copy_.trouble.becomes(status.code())) {
                LFS_LOG(
                    error, "chunk {}: cannot settle: {}", copy_.chunk().value, status.to_string());
            }
            host_.wake(copy_.chunk());
            return;
        }
        if (copy_.trouble.why == Errc::nospc) copy_.trouble.why = Errc::ok;  // there is room again
        range.offset += length;
        range.length -= length;
        if (range.length == 0) ranges_.pop_front();
    }
    lead_.send_and_answer();
}

void Recovery::go_on() {
    if (!settling_ || repairing_) return;
    if (may_write()) return write_ranges();
    if (ranges_.empty() && lead_.window().all_committed()) lead_.serve();
}

// Our bytes at the beginning of a range, as one more named write.
Status Recovery::write_piece(const Range& range, uint64_t length) {
    NamedWrite write;
    write.offset = range.offset;
    write.length = length;
    write.kind = wire::WriteKind::zero;
    if (length == range.length) {  // the last one
        write.session = range.session;
        write.write_no = range.write_no;
        write.lowest_outstanding = range.lowest_outstanding;
        write.void_session = range.void_session;
        write.void_write_no = range.void_write_no;
    }
    if (length == 0) return lead_.submit(std::move(write));
    std::vector<uint32_t> bad;
    auto blocks =
        host_.store().read(copy_.chunk(), range.offset, length, store::ReadView::newest, &bad);
    Status status = blocks.status();
    if (status.is_ok()) {
        if (!blocks->reserved.empty()) write.kind = wire::WriteKind::reserve;
        if (std::find(blocks->hole.begin(), blocks->hole.end(), false) != blocks->hole.end()) {
            write.kind = wire::WriteKind::data;
            write.checksums = slice_checksums(*blocks, range.offset, length, &write.data);
        }
        status = lead_.submit(std::move(write), &bad);
    }
    if (status.code() != Errc::corrupt || bad.empty()) return status;
    repairing_ = true;
    host_.repair(copy_.chunk(), bad, lead_.guarded([this](const Status& repaired) {
        repairing_ = false;
        // Not repaired: ours is not a whole copy; another member must take over.
        if (!repaired.is_ok()) copy_.trouble.why = Errc::corrupt;
        host_.wake(copy_.chunk());
        if (repaired.is_ok()) write_ranges();
    }));
    return status;
}

bool Recovery::has_pending_of(const std::function<bool(SessionId)>& fenced) const {
    return std::any_of(ranges_.begin(), ranges_.end(), [&fenced](const Range& one) {
        return one.session && fenced(one.session);
    });
}

}  // namespace lumeofs::replication
