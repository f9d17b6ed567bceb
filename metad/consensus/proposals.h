// SPDX-License-Identifier: Apache-2.0
// The commands and the reads that wait, from the question to the answer.
//
// A command waits for the next batch of the log, then for its entry to be applied. Commands that
// arrive before a batch is committed form the next one. They start at once if they are many, or if
// that batch is slow, as between distant hosts. A batch costs a sync and a message at every member,
// whatever its size. Reads that arrive together ask the core under one number, and then wait for
// the index that it names.
//
// A waiter is answered exactly once. One whose index was filled by an entry of another term, or
// whose node lost the leadership, gets not_leader: its entry may or may not be applied later.
// Callbacks may propose again; they are called after the tables were changed.
// single-thread: the loop.
#pragma once

#include <functional>
#include <iterator>
#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/ids.h"
#include "common/base/limits.h"
#include "common/base/result.h"
#include "metad/raft/types.h"

namespace lumeofs::consensus {

using ProposeDone = std::function<void(Result<Bytes>)>;
using ReadDone = std::function<void(Status)>;

class Proposals {
public:
    static constexpr Nanos kSlowBatch = 5 * kMillisecond;

    Proposals(size_t count_max, uint64_t bytes_max)
        : count_max_(count_max), bytes_max_(bytes_max) {}

    bool has_room_for(const Bytes& command) const {
        return next_done_.size() + appended_.size() < count_max_ &&
               next_bytes_ + command.size() <= bytes_max_;
    }
    void add(Bytes command, ProposeDone done) {
        next_bytes_ += command.size();
        next_.payloads.push_back(std::make_shared<const Bytes>(std::move(command)));
        next_done_.push_back(std::move(done));
    }
    bool due(Nanos now) const {
        constexpr size_t kWorthABatch = 64;
        if (next_done_.empty()) return false;
        const bool all_committed = appended_.empty() || appended_.rbegin()->first <= committed_;
        return all_committed || now - appended_at_ >= kSlowBatch ||
               next_done_.size() >= kWorthABatch || next_bytes_ >= kMaxBytesPerAppend / 2;
    }
    // All that wait become one batch of the log; `step` gives it to the core.
    template <typename Step>
    void append(Nanos now, const Step& step) {
        appended_at_ = now;
        std::vector<ProposeDone> batch = std::exchange(next_done_, {});
        next_bytes_ = 0;
        const raft::ProposalOutcome outcome = *step(std::exchange(next_, {}));
        for (size_t i = 0; i < batch.size(); ++i) {
            if (outcome.code == Errc::ok) {
                appended(LogIndex{outcome.first.value + i}, outcome.term, std::move(batch[i]));
            } else {
                batch[i](Status(outcome.code, "the command was not appended"));
            }
        }
    }
    void appended(LogIndex index, Term term, ProposeDone done) {
        appended_.emplace(index, Waiter{term, std::move(done)});
    }
    void committed(LogIndex index) { committed_ = index; }
    // The entry at `index`, of `term`, was applied with `reply`.
    void applied(LogIndex index, Term term, Bytes reply) {
        const auto found = appended_.find(index);
        if (found == appended_.end()) return;
        const Waiter waiter = std::move(found->second);
        appended_.erase(found);
        if (waiter.term == term) {
            waiter.done(std::move(reply));
        } else {
            waiter.done(Status(Errc::not_leader, "another leader's entry took its place"));
        }
    }
    void fail_appended(const Status& why) {
        for (const auto& [index, waiter] : std::exchange(appended_, {})) waiter.done(why);
    }
    void fail_all(const Status& why) {
        next_ = {};
        next_bytes_ = 0;
        for (const ProposeDone& done : std::exchange(next_done_, {})) done(why);
        fail_appended(why);
    }

private:
    struct Waiter {
        Term term;
        ProposeDone done;
    };
    size_t count_max_;
    uint64_t bytes_max_;
    raft::Proposed next_;
    std::vector<ProposeDone> next_done_;
    uint64_t next_bytes_ = 0;
    std::map<LogIndex, Waiter> appended_;
    Nanos appended_at_ = 0;  // the last batch
    LogIndex committed_;
};

class Reads {
public:
    void add(ReadDone done) { next_.push_back(std::move(done)); }
    bool due() const { return !next_.empty(); }
    // All that wait ask the core now.
    raft::ReadRequested ask() {
        asked_.emplace(++last_context_, std::exchange(next_, {}));
        return {{last_context_}};
    }
    void confirmed(uint64_t context, LogIndex index) {
        const auto found = asked_.find(context);
        if (found == asked_.end()) return;
        std::vector<ReadDone>& list = confirmed_[index];
        for (ReadDone& done : found->second) list.push_back(std::move(done));
        asked_.erase(found);
    }
    void failed(uint64_t context, const Status& why) {
        const auto found = asked_.find(context);
        if (found == asked_.end()) return;
        const std::vector<ReadDone> all = std::move(found->second);
        asked_.erase(found);
        for (const ReadDone& done : all) done(why);
    }
    void applied(LogIndex index) {
        while (!confirmed_.empty() && confirmed_.begin()->first <= index) {
            const std::vector<ReadDone> all = std::move(confirmed_.begin()->second);
            confirmed_.erase(confirmed_.begin());
            for (const ReadDone& done : all) done(Status());
        }
    }
    void fail_all(const Status& why) {
        std::vector<ReadDone> all = std::exchange(next_, {});
        for (auto& [context, list] : std::exchange(asked_, {}))
            std::move(list.begin(), list.end(), std::back_inserter(all));
        for (auto& [index, list] : std::exchange(confirmed_, {}))
            std::move(list.begin(), list.end(), std::back_inserter(all));
        for (const ReadDone& done : all) done(why);
    }
    bool empty() const { return next_.empty() && asked_.empty() && confirmed_.empty(); }

private:
    std::vector<ReadDone> next_;
    uint64_t last_context_ = 0;
    std::map<uint64_t, std::vector<ReadDone>> asked_;
    std::map<LogIndex, std::vector<ReadDone>> confirmed_;
};

}  // namespace lumeofs::consensus
