// SPDX-License-Identifier: Apache-2.0
#include "client/ops/append_calls.h"

#include <utility>

#include "common/base/planted_bug.h"

namespace lumeofs::client {
namespace {

constexpr uint64_t kAppendRequestBytesMax = uint64_t{1} << 20;
constexpr Nanos kCallPoll = kMillisecond;
constexpr Nanos kInspectionTimeout = 200 * kMillisecond;
constexpr Nanos kProcessorBetweenParts = 20 * kMillisecond;
constexpr Nanos kGapBetweenParts = kSecond;
constexpr Nanos kRecallDelayMax = 10 * kSecond;
// For a thread that cannot be inspected.
constexpr Nanos kBlindGapBetweenParts = 20 * kMillisecond;
constexpr Nanos kBlindRecallDelayMax = kSecond;
static_assert(kRecallDelayMax < kSessionTimeout);

}  // namespace

Done<uint64_t> AppendCalls::begin(InodeId ino, Way way, DataRange assumed, Done<uint64_t> done) {
    // A segment can have one byte. Writes through the page cache are also split at partial pages.
    const bool may_continue = assumed.length >= segments_max_ || way == Way::through_pages;
    if (!options_.inspect_thread || (!may_continue && !calls_.contains(ino))) return done;
    Call& call = calls_[ino];
    ++call.unanswered;
    ++call.requests;
    call.fills_pages = way == Way::through_pages;
    const uint64_t page = pages_.page_bytes();
    const bool fills_more =
        call.fills_pages &&
        (assumed.length < page ? assumed.end() % page == 0
                               : assumed.length + page > kAppendRequestBytesMax);
    return [this, &call, ino, may_continue, fills_more, done = std::move(done)](
               const Result<uint64_t>& written) {
        --call.unanswered;
        call.may_continue = may_continue && written.is_ok();
        call.answered_at = loop_.now();
        const auto end = [this, ino, requests = call.requests] { end_filling(ino, requests); };
        done(written);
        fills_more ? void(loop_.after(kBlindGapBetweenParts, end)) : end();
    };
}

void AppendCalls::end_filling(InodeId ino, uint64_t requests) {
    const auto found = calls_.find(ino);
    if (found == calls_.end() || found->second.requests != requests) return;
    found->second.fills_pages = false;
    for (const Task& go : std::exchange(found->second.readers, {})) go();
}

void AppendCalls::before_attributes(InodeId ino, bool raised, const Task& go) {
    const auto found = calls_.find(ino);
    if (found == calls_.end()) return go();
    Call& call = found->second;
    if (!call.fills_pages || (!raised && call.readers.empty())) return go();
    call.readers.emplace_back(once(go));
    loop_.after(kGapBetweenParts, call.readers.back());  // no signal can end this wait
}

void AppendCalls::admit(const InodePtr& inode, int32_t thread, Way way, const Task& write) {
    const auto found = calls_.find(inode->ino);
    if (found == calls_.end()) return write();
    Call& call = found->second;
    // A recall may be waiting for the kernel's pages to go. Pages holds a write through them.
    const Task after_pages = [inode, way, write] {
        const bool sweeps = inode->pages.is_sweep_awaited() && inode->has_exclusive_pages();
        sweeps&& way == Way::past_pages ? inode->pages.sweep_awaited(write) : write();
    };
    if (std::exchange(call.thread, thread) != thread || !call.may_continue) pass_recalls_on(call);
    if (call.recalls.empty()) return after_pages();
    inspect(thread, [this, ino = inode->ino, after_pages](const std::optional<ThreadState>& now) {
        Call& delayed = calls_[ino];
        if (now && has_ended(delayed, *now)) pass_recalls_on(delayed);
        delayed.seen = now;
        after_pages();
    });
}

void AppendCalls::inspect(int32_t thread, const Inspected& done) {
    const Inspected first = once(done);
    const TimerId timeout = loop_.after(kInspectionTimeout, [first] { first(std::nullopt); });
    options_.inspect_thread(thread, lifetime_.guard([=, this](ThreadState state) {
        loop_.cancel(timeout);
        first(state);
    }));
}

void AppendCalls::on_recall(const wire::RecallT& recall) {
    const InodeId ino{recall.ino};
    const auto found = calls_.find(ino);
    if (recall.kind != wire::RecallKind::revoke || found == calls_.end() ||
        !may_be_running(ino, found->second) || planted_bug("client.append_call_split"))
        return pass_on(recall);
    delay(ino, found->second, recall);
}

bool AppendCalls::await_boundary(InodeId ino) {
    const auto found = calls_.find(ino);
    if (found == calls_.end() || !may_be_running(ino, found->second)) return true;
    Call& call = found->second;
    if (call.ended_after == call.requests) return true;
    if (call.recalls.empty()) delay(ino, call, {});  // it names no inode, and is not passed on
    return false;
}

void AppendCalls::delay(InodeId ino, Call& call, const wire::RecallT& recall) {
    if (call.recalls.empty()) {
        call.recalled_at = loop_.now();
        call.seen.reset();
    }
    call.recalls.push_back(recall);
    if (!call.polling) poll(ino);
}

bool AppendCalls::may_be_running(InodeId ino, const Call& call) const {
    const InodePtr inode = inodes_.find(ino);
    if (!inode || inode->opens.writers() == 0 || !inode->lease.may_write()) return false;
    return call.unanswered > 0 ||
           (call.may_continue && loop_.now() - call.answered_at < kGapBetweenParts);
}

bool AppendCalls::has_ended(const Call& call, const ThreadState& now) const {
    const ThreadState before = call.seen.value_or(now);
    if (now.writes_finished != before.writes_finished || now.may_be_writing == false) return true;
    if (!now.writes_finished && loop_.now() - call.recalled_at >= kBlindRecallDelayMax) return true;
    if (call.unanswered > 0) return false;
    if (!now.may_be_writing.has_value())
        return loop_.now() - call.answered_at >= kBlindGapBetweenParts;
    return now.processor_time - before.processor_time >= kProcessorBetweenParts;
}

void AppendCalls::poll(InodeId ino) {
    Call& call = calls_.at(ino);
    call.polling = !call.recalls.empty() && may_be_running(ino, call) &&
                   loop_.now() - call.recalled_at < kRecallDelayMax;
    if (!call.polling) return pass_recalls_on(call);
    const uint64_t requests = call.requests;
    inspect(call.thread, [this, ino, &call, requests](const std::optional<ThreadState>& now) {
        // A state from before the latest request may belong to an earlier call.
        if (now && requests == call.requests) {
            if (has_ended(call, *now)) {
                call.ended_after = requests;
                pass_recalls_on(call);
            }
            if (!call.seen) call.seen = now;
        }
        loop_.after(kCallPoll, [this, ino] { poll(ino); });
    });
}

void AppendCalls::pass_on(const wire::RecallT& recall) {
    pages_.on_recall(recall, [this, recall] { on_recall(recall); });
}

void AppendCalls::pass_recalls_on(Call& call) {
    for (const wire::RecallT& recall : std::exchange(call.recalls, {})) {
        if (recall.ino != 0) pass_on(recall);
    }
}

void AppendCalls::tick() {
    std::erase_if(calls_, [now = loop_.now()](const auto& entry) {
        const Call& call = entry.second;
        return call.unanswered == 0 && !call.polling && now - call.answered_at >= kGapBetweenParts;
    });
}

}  // namespace lumeofs::client
