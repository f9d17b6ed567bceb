// SPDX-License-Identifier: Apache-2.0
#include "metad/admin/history/cluster_history.h"

#include "common/base/log.h"

namespace lumeofs::metad {
namespace {

constexpr size_t kHistoryPageBytes = size_t{32} << 10;

}  // namespace

ClusterHistory::ClusterHistory(Loop& loop, Asker& asker, Consensus& consensus, NodeId self)
    : loop_(loop), asker_(asker), consensus_(consensus), self_(self) {
    for (Journal& journal : events_.journals()) journals_.push_back(&journal);
    for (Series::Tier& tier : series_.tiers()) journals_.push_back(&tier.journal);
}

void ClusterHistory::open(FileSystem& fs, const std::string& dir, uint64_t start) {
    start_ = start;
    for (Journal* journal : journals_) journal->open(fs, dir, loop_.wall_now());
}

void ClusterHistory::record(const Event& event) {
    events_.record(event, loop_.wall_now());
    if (!is_failing_) flush();
}

void ClusterHistory::flush() {
    Status failure;
    for (Journal* journal : journals_) {
        if (const Status flushed = journal->flush(); !flushed.is_ok()) failure = flushed;
    }
    const bool was_failing = std::exchange(is_failing_, !failure.is_ok());
    if (is_failing_ && !was_failing)
        LFS_LOG(warn, "cannot save charts and events, which stay in memory: {}", failure.text());
}

Json ClusterHistory::page_after(const Json& cursor) const {
    Json next = cursor["start"].number() == start_ ? cursor : Json{{"start", start_}};
    Json page;
    size_t bytes = 0;
    for (const Journal* journal : journals_) {
        const auto& arrivals = journal->by_arrival();
        std::vector<Json> lines;
        auto one = arrivals.upper_bound(next[journal->name()].number());
        for (; one != arrivals.end() && bytes < kHistoryPageBytes; ++one) {
            lines.push_back({{"at", one->second->at}, {"text", one->second->text}});
            bytes += one->second->text.size();
        }
        if (lines.empty()) continue;
        page.set(journal->name(), lines);
        next.set(journal->name(), std::prev(one)->first);
    }
    return page.set("cursor", next).set("more", bytes >= kHistoryPageBytes);
}

void ClusterHistory::pull(const Task& then) {
    const auto awaited = std::make_shared<size_t>(1);
    const Task answered = [awaited, then] {
        if (--*awaited == 0) then();
    };
    for (const auto& member : consensus_.status().members) {
        if (member.node == self_) continue;
        ++*awaited;
        pull_from(member, answered);
    }
    answered();
}

void ClusterHistory::pull_from(const ConsensusStatus::Member& peer, const Task& then) {
    const Json cursor = cursors_[peer.node];
    const auto answered = [=, this, sent = loop_.now()](const ApiAnswer& page) {
        for (Journal* journal : journals_) {
            for (const Json& line : page.json[journal->name()].items())
                journal->add({static_cast<Nanos>(line["at"].number()), line["text"].text()},
                             loop_.wall_now());
        }
        // Of concurrent pulls, only the first continues.
        if (page.is_ok() && cursors_[peer.node].compact() == cursor.compact()) {
            cursors_[peer.node] = page.json["cursor"];
            if (page.json["more"].flag()) pull_again(peer, loop_.now() - sent);
        }
        if (!is_failing_) flush();
        then();
    };
    asker_.ask(peer.address, {"GET", "/login/history", {{"cursor", cursor}}}, kSecond, answered);
}

// The pause leaves both loops most of their time while a whole history is copied.
void ClusterHistory::pull_again(const ConsensusStatus::Member& peer, Nanos last_took) {
    loop_.after(10 * kMillisecond + 9 * last_took, [this, peer, cursor = cursors_[peer.node]] {
        if (cursors_[peer.node].compact() == cursor.compact()) pull_from(peer, [] {});
    });
}

}  // namespace lumeofs::metad
