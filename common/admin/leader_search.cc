// SPDX-License-Identifier: Apache-2.0
#include "common/admin/leader_search.h"

#include <algorithm>
#include <map>
#include <memory>
#include <utility>

namespace lumeofs {
namespace {

class RunningSearch : public std::enable_shared_from_this<RunningSearch> {
public:
    RunningSearch(Loop& loop, LeaderSearch search, std::function<void(LeaderSearchResult)> done)
        : loop_(loop), search_(std::move(search)), done_(std::move(done)) {}

    void ask_given_metads() {
        for (const std::string& address : search_.metads) ask(address);
    }

private:
    struct Address {
        bool is_busy = false;  // a question is open, or the pause before the next one runs
        std::string reason;    // empty until the first answer
    };

    void ask(const std::string& address) {
        if (!done_ || address.empty()) return;
        Address& known = addresses_[address];
        if (known.is_busy || (!known.reason.empty() && !may_repeat())) return;
        known.is_busy = true;
        search_.ask(address, [self = shared_from_this(), address](const ApiAnswer& answer) {
            if (self->done_) self->answered(address, answer);
        });
    }

    bool may_repeat() const { return result_.metad_answered && loop_.now() <= search_.deadline; }

    void answered(const std::string& address, const ApiAnswer& answer) {
        if (answer.is_ok()) return std::exchange(done_, {})({address, answer.json, "", true});
        const bool is_metad = answer.error_code() == "no_leader";
        result_.metad_answered |= is_metad;
        if (answer.status == 403) result_.refusal = answer;
        addresses_[address].reason = reason_of(address, answer);
        ask_given_metads();
        ask(answer.json["leader_address"].text());
        for (const Json& peer : answer.json["peers"].items()) ask(peer.text());
        if (answer.error_code() == "unreachable") {
            for (const std::string& member : search_.former_members) ask(member);
        }
        if (give_up()) return;
        loop_.after(kAskForLeaderAgain, [self = shared_from_this(), address] {
            self->addresses_[address].is_busy = false;
            self->ask(address);
            if (self->done_) self->give_up();  // second: the deadline may pass in between
        });
    }

    static std::string reason_of(const std::string& address, const ApiAnswer& answer) {
        if (answer.error_code() == "no_leader") return address + " is not the leader";
        if (answer.status == 404) return address + " is not a metadata server";
        return answer.error_text().empty() ? address + " failed" : answer.error_text();
    }

    bool give_up() {
        const auto has_answered = [](const auto& one) { return !one.second.reason.empty(); };
        if (may_repeat() || !std::ranges::all_of(addresses_, has_answered)) return false;
        for (const auto& [address, known] : addresses_)
            result_.reasons += (result_.reasons.empty() ? "" : "; ") + known.reason;
        std::exchange(done_, {})(result_);
        return true;
    }

    Loop& loop_;
    const LeaderSearch search_;
    std::function<void(LeaderSearchResult)> done_;
    std::map<std::string, Address> addresses_;
    LeaderSearchResult result_;
};

}  // namespace

void find_leader(Loop& loop, LeaderSearch search, std::function<void(LeaderSearchResult)> done) {
    std::make_shared<RunningSearch>(loop, std::move(search), std::move(done))->ask_given_metads();
}

}  // namespace lumeofs
