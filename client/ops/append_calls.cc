// SPDX-License-Identifier: Apache-2.0
#include "client/ops/append_calls.h"

#include <utility>

#include "common/base/planted_bug.h"

namespace lumeofs::client {
namespace {

constexpr uint64_t kSplitBytesMin = 256;  // segments of one byte
constexpr Nanos kCallPoll = kMillisecond;
constexpr Nanos kProcessorBetweenParts = 20 * kMillisecond;
constexpr Nanos kGapBetweenParts = kSecond;
constexpr Nanos kRecallDelayMax = 10 * kSecond;
// For a thread that cannot be inspected.
constexpr Nanos kBlindGapBetweenParts = 20 * kMillisecond;
constexpr Nanos kBlindRecallDelayMax = kSecond;
static_assert(kRecallDelayMax < kSessionTimeout);

}  // namespace

Done<uint64_t> AppendCalls::begin(
    InodeId ino, int32_t thread, Way way, uint64_t size, Done<uint64_t> done) {
    // Writes through the page cache are also split at partial pages.
    const bool may_continue = size >= kSplitBytesMin || way == Way::through_pages;
    if (!options_.thread_state || (!may_continue && !calls_.contains(ino))) return done;
    Call& call = calls_[ino];
    ++call.unanswered;
    if (!call.recalls.empty()) {
        const ThreadState now = options_.thread_state(thread);
        if (thread != call.thread || !call.may_continue || has_ended(call, now))
            pass_recalls_on(call);
        call.seen = now;
    }
    call.thread = thread;
    return [this, &call, may_continue, done = std::move(done)](const Result<uint64_t>& written) {
        --call.unanswered;
        call.may_continue = may_continue && written.is_ok();
        call.answered_at = loop_.now();
        done(written);
    };
}

bool AppendCalls::must_wait_for_pages(const Inode& inode) const {
    return !inode.pages.gone.empty() && inode.has_pages_alone() && calls_.contains(inode.ino);
}

void AppendCalls::on_recall(const wire::RecallT& recall) {
    const InodeId ino{recall.ino};
    const auto found = calls_.find(ino);
    if (recall.kind != wire::RecallKind::revoke || found == calls_.end() ||
        !may_be_running(ino, found->second) || planted_bug("client.append_call_split"))
        return pages_.on_recall(recall);
    Call& call = found->second;
    if (call.recalls.empty()) {
        call.recalled_at = loop_.now();
        call.seen = options_.thread_state(call.thread);
    }
    call.recalls.push_back(recall);
    if (!call.polling) poll(ino);
}

bool AppendCalls::may_be_running(InodeId ino, const Call& call) const {
    const InodePtr inode = inodes_.find(ino);
    if (!inode || inode->opens.writers == 0 || !inode->lease.may_write()) return false;
    return call.unanswered > 0 ||
           (call.may_continue && loop_.now() - call.answered_at < kGapBetweenParts);
}

bool AppendCalls::has_ended(const Call& call, const ThreadState& now) const {
    if (now.writes_finished != call.seen.writes_finished || now.may_be_writing == false)
        return true;
    const Nanos delay_max = now.writes_finished ? kRecallDelayMax : kBlindRecallDelayMax;
    if (loop_.now() - call.recalled_at >= delay_max) return true;
    if (call.unanswered > 0) return false;
    if (!now.may_be_writing.has_value())
        return loop_.now() - call.answered_at >= kBlindGapBetweenParts;
    return now.processor_time - call.seen.processor_time >= kProcessorBetweenParts;
}

void AppendCalls::poll(InodeId ino) {
    Call& call = calls_.at(ino);
    call.polling = !call.recalls.empty() && may_be_running(ino, call) &&
                   !has_ended(call, options_.thread_state(call.thread));
    if (!call.polling) return pass_recalls_on(call);
    loop_.after(kCallPoll, [this, ino] { poll(ino); });
}

void AppendCalls::pass_recalls_on(Call& call) {
    for (const wire::RecallT& recall : std::exchange(call.recalls, {})) pages_.on_recall(recall);
}

void AppendCalls::tick() {
    std::erase_if(calls_, [now = loop_.now()](const auto& entry) {
        const Call& call = entry.second;
        return call.unanswered == 0 && !call.polling && now - call.answered_at >= kGapBetweenParts;
    });
}

}  // namespace lumeofs::client
