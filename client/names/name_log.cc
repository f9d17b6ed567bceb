// SPDX-License-Identifier: Apache-2.0
#include "client/names/name_log.h"

#include <algorithm>

#include "client/rpc/convert.h"
#include "common/base/cluster_time.h"
#include "common/base/log.h"
#include "common/wire/bounds.h"
#include "common/wire/footprint.h"

namespace lumeofs::client {
namespace {

constexpr size_t kLostChangesSaid = 1'000;

size_t bytes_of(const wire::MutationOpUnion& op) {
    constexpr size_t kWithNames = 256;  // about
    if (const auto* write = op.AsWriteInline()) return kWithNames + write->data.size();
    if (const auto* set = op.AsSetXattr()) return kWithNames + set->value.size();
    return kWithNames + (op.AsMake() ? op.AsMake()->target.size() : 0);
}

}  // namespace

std::string NameLog::describe(const wire::MutationOpUnion& op) {
    std::string text = wire::EnumNameMutationOp(op.type);
    const wire::Footprint print = wire::footprint_of(op);
    for (InodeId ino : print.inodes) text += " inode " + ino.to_string();
    for (const wire::Footprint::Name& name : print.names)
        text += " '" + std::string(name.name) + "' in directory " + name.parent.to_string();
    return text;
}

// --- appending

bool NameLog::full() const {
    const size_t most = loop_.now() < short_until_ ? size_t{2} * kMaxOpsPerBatch : kEntriesMax;
    return entries_.size() >= most || bytes_ >= kBytesMax;
}

void NameLog::keep_short() { short_until_ = loop_.now() + kSecond; }

void NameLog::wait_for_room(Task then) {
    wait_for_room_.push_back(std::move(then));
    send_if_due();
}

InodeId NameLog::next_inode() {
    const InodeId ino{ranges_.front().next++};
    if (ranges_.front().next == ranges_.front().end) ranges_.pop_front();
    return ino;
}

// The clock has observed the last time, so it is far behind that only after it was set back.
Nanos NameLog::next_time() {
    const Nanos now = meta_.cluster_now() + 1;
    last_time_ = lumeofs::next_time(last_time_ - now > kSecond ? 0 : last_time_, now);
    meta_.observe_time(last_time_);
    return last_time_;
}

void NameLog::note_version(InodeId ino, uint64_t version) {
    positions_.try_emplace(ino, Pending{0, version});
}

void NameLog::append(Entry entry) {
    entry.bytes = bytes_of(entry.op.op);
    entry.appended_at = loop_.now();
    bytes_ += entry.bytes;
    for (const auto& [ino, effect] : entry.touched) positions_[ino].position = end() + 1;
    entries_.push_back(std::move(entry));
    meta_.recorder().entry_changed(end());
    send_if_due();
}

bool NameLog::set_pending_mark(InodeId ino, bool is_pending) {
    const uint64_t position = position_of(ino);
    if (position <= sent_) return false;
    wire::MutationOpUnion& op = entries_[position - answered_ - 1].op.op;
    bool* mark = op.AsMake() ? &op.AsMake()->data_pending : nullptr;
    if (op.AsCommitWrite()) mark = &op.AsCommitWrite()->data_pending;
    if (mark == nullptr || std::exchange(*mark, is_pending) == is_pending) return false;
    meta_.recorder().entry_changed(position);
    return true;
}

// --- depending on it

uint64_t NameLog::position_of(InodeId ino) const {
    const auto found = positions_.find(ino);
    return found == positions_.end() ? 0 : found->second.position;
}

void NameLog::hurry(uint64_t position) {
    if (position <= std::max(hurried_, answered_)) return;
    hurried_ = position;
    send_if_due();
}

// The next batch leaves only when the one under way has been answered, so it is not too late.
void NameLog::rest_on(InodeId ino) {
    for (uint64_t position = position_of(ino); position > answered_; --position) {
        Entry& entry = entries_[position - answered_ - 1];
        if (!entry.done || entry.touched.front().first != ino) continue;
        if (!std::exchange(entry.op.vital, true)) meta_.recorder().entry_changed(position);
        return;
    }
}

void NameLog::when_answered(uint64_t position, StatusDone then) {
    position <= answered_ ? then(Status()) : void(waiting_.emplace(position, std::move(then)));
}

// Each change stamps the ctime, so that one shows whether the leader had it by then.
void NameLog::lay_over(wire::AttrT* attr) const {
    const InodeId ino{attr ? attr->ino : 0};
    const uint64_t last = position_of(ino);
    if (last == 0) return;
    Attr now = to_attr(*attr);
    for (size_t i = 0; i < last - answered_; ++i) {
        const Nanos time = entries_[i].op.time_ns;
        for (const auto& [touched, effect] : entries_[i].touched) {
            if (touched == ino && effect && now.ctime_ns < time) effect(now, time);
        }
    }
    put_attr(now, attr);
}

// --- batches

bool NameLog::needs_inodes() const {
    if (ranges_.empty()) return !wait_for_room_.empty();
    return ranges_.size() == 1 && ranges_[0].end - ranges_[0].next < kInodesPerRange / 2;
}

void NameLog::send_if_due() {
    if (sending_ != 0) return;
    const bool pressed = hurried_ > answered_ || entries_.size() >= kMaxOpsPerBatch ||
                         bytes_ >= kBatchBytes || !wait_for_room_.empty() || replay_.active;
    if (pressed) return send();
    if (entries_.empty() || timer_.running()) return;
    const Nanos age = meta_.cluster_now() - entries_.front().op.time_ns;
    const Nanos delay = std::clamp(kDelay - age, Nanos{0}, kDelay);
    timer_.start(std::max(delay, interval_ends_ - loop_.now()), [this] {
        interval_ends_ = loop_.now() + kInterval;
        send();
    });
}

void NameLog::send() {
    timer_.stop();
    wire::BatchT batch;
    batch.wants_inodes = needs_inodes();
    batch.replay = replay_.active && !entries_.empty() && entries_.front().must_succeed();
    if (batch.replay) describe_for_replay(entries_.front(), &batch);
    size_t bytes = 0;
    for (const Entry& entry : entries_) {
        if (batch.ops.size() == kMaxOpsPerBatch || bytes >= kBatchBytes) break;
        if (entry.answered || (replay_.active && !batch.ops.empty() && entry.must_succeed())) break;
        bytes += entry.bytes;
        batch.ops.push_back(std::make_unique<wire::LoggedOpT>(entry.op));
    }
    sent_ = std::max(sent_, answered_ + batch.ops.size());
    replay_.sent = batch.replay;
    sending_ = ++last_batch_;
    meta_.send_batch(std::move(batch), [this, number = sending_](MetaAnswer answer) {
        if (number == sending_) on_answer(std::move(answer));
    });
}

void NameLog::describe_for_replay(const Entry& entry, wire::BatchT* batch) const {
    for (const auto& [ino, effect] : entry.touched)
        batch->seen.emplace_back(ino.value, positions_.at(ino).seen_version);
    if (!entry.before) return;
    batch->before = std::make_unique<wire::AttrT>();
    put_attr(*entry.before, batch->before.get());
}

NameLog::Entry NameLog::pop() {
    Entry entry = std::move(entries_.front());
    entries_.pop_front();
    ++answered_;
    bytes_ -= entry.bytes;
    for (const auto& [ino, effect] : entry.touched) {
        if (position_of(ino) == answered_) positions_.erase(ino);
    }
    return entry;
}

// Callbacks may append. The next batch leaves after all of them.
void NameLog::on_answer(MetaAnswer answer, size_t retired) {
    wire::MetaReplyT& reply = answer.reply;
    if (reply.first_inode != 0)
        ranges_.push_back({reply.first_inode, reply.first_inode + kInodesPerRange});
    if (!answer.status.is_ok()) return end_batch(answer.status);
    auto next = std::ranges::find_if(reply.outcomes, [=](auto& one) { return one->op >= retired; });
    for (size_t i = retired; i < reply.changes && i - retired < entries_.size(); ++i) {
        Entry& entry = entries_[i - retired];
        entry.answered = true;
        if (next == reply.outcomes.end() || (*next)->op != i) continue;
        const auto outcome = entry.outcome = std::make_shared<MetaAnswer>();
        outcome->reply = std::move(**next++);
        if (outcome->reply.errc != 0)
            outcome->status = Status(static_cast<Errc>(outcome->reply.errc));
    }
    retire_answered();
}

bool NameLog::replay_after(const Status& failure) {
    if (replay_.sent || failure.code() != Errc::recall) return false;
    if (std::exchange(replay_.active, true)) return true;
    LFS_LOG(warn, "a lease was lost: replaying {} logged changes", entries_.size());
    ++replay_.count;
    replay_.on_stale();
    return true;
}

void NameLog::retire_answered() {
    Status failure;
    while (!entries_.empty() && entries_.front().answered) {
        Entry& first = entries_.front();
        MetaAnswer outcome = first.outcome ? std::move(*first.outcome) : MetaAnswer();
        first.answered = false;
        first.outcome.reset();
        if (first.must_succeed() && !outcome.status.is_ok()) {
            if (failure.is_ok() && replay_after(outcome.status)) break;
            failure = outcome.status;
            // The leader goes on behind a write-back that became vital after it was sent.
            if (entries_.size() == 1 || !entries_[1].answered) break;
        }
        const Entry entry = pop();
        if (!entry.done && outcome.status.is_ok() && on_committed_) on_committed_(entry, answered_);
        const uint64_t position = answered_;
        replay_.sent = false;
        wake(Status());
        lay_over(outcome.reply.attr.get());
        if (entry.done) entry.done(std::move(outcome));
        if (failure.is_ok()) meta_.recorder().entries_ended(position);
    }
    for (size_t i = 1; i < entries_.size() && entries_[i].answered; ++i)
        meta_.recorder().entry_changed(first_position() + i);
    end_batch(failure);
}

void NameLog::end_batch(const Status& failure) {
    if (!failure.is_ok()) drop_all(failure);
    if (entries_.empty() && std::exchange(replay_.active, false)) replay_.on_stale();
    sending_ = 0;
    for (const Task& then : std::exchange(wait_for_room_, {})) then();
    send_if_due();
}

void NameLog::wake(const Status& status) {
    while (!waiting_.empty() && waiting_.begin()->first <= answered_)
        waiting_.extract(waiting_.begin()).mapped()(status);
}

// --- for the journal

void NameLog::on_lease_lost(InodeId ino) {
    for (uint64_t position = position_of(ino); position > answered_; --position) {
        const auto& touched = entries_[position - first_position()].touched;
        if (std::ranges::count(touched, ino, &std::pair<InodeId, Effect>::first) > 0)
            meta_.recorder().entry_changed(position);
    }
}

void NameLog::begin_inheritance(uint64_t first_position) {
    answered_ = first_position - 1;
    sending_ = ++last_batch_;
}

// Its callback may have retired some entries before the crash. Its inode numbers are not needed.
MetaDone NameLog::inherit_batch(uint64_t first) {
    sent_ = hurried_ = end();
    return [this, number = sending_, retired = first_position() - first](MetaAnswer answer) {
        answer.reply.first_inode = 0;
        if (number == sending_) on_answer(std::move(answer), retired);
    };
}

void NameLog::end_inheritance() {
    sent_ = hurried_ = end();
    end_batch(Status());
}

// --- losing it

void NameLog::say_left() const {
    size_t said = 0;
    for (const Entry& entry : entries_) {
        if (entry.must_succeed() && ++said <= kLostChangesSaid)
            LFS_LOG(error, "lost: {}", describe(entry.op.op));
    }
}

// Nothing is carried out later, or under another session: others may have gone on [21].
void NameLog::drop_all(const Status& why) {
    timer_.stop();
    say_left();
    const auto changes = static_cast<size_t>(std::ranges::count_if(entries_, &Entry::must_succeed));
    std::deque<Entry> dropped;
    while (!entries_.empty()) dropped.push_back(pop());
    const uint64_t last = answered_;
    if (changes > 0) {
        LFS_LOG(error,
                "the last {} directory changes are lost: {}",
                changes,
                why.code() == Errc::recall
                    ? "other clients took over while this mount was disconnected"
                    : why.to_string());
        changes_lost_ += changes;
        on_lost_(dropped, why.code());
    }
    meta_.recorder().entries_ended(last);
    wake(changes > 0 ? Status(Errc::io, "earlier directory changes were lost") : Status());
    const Errc again = why.code() == Errc::no_session ? Errc::no_session : Errc::recall;
    for (const Entry& entry : dropped) {
        if (entry.done) entry.done({Status(again), {}});
    }
}

void NameLog::lose_session() {
    sending_ = ++last_batch_;  // nothing leaves meanwhile, and no answer counts
    ranges_.clear();
    end_batch(Status(Errc::no_session, "the session or a lock was lost"));
}

}  // namespace lumeofs::client
