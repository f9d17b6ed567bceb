// SPDX-License-Identifier: Apache-2.0
#include "client/coherence/quota_loans.h"

#include <algorithm>
#include <utility>

#include "common/wire/bounds.h"

namespace lumeofs::client {
namespace {

constexpr Nanos kLoanKeptUnused = 5 * kSecond;
constexpr Nanos kLoanAskedAgain = kSecond;
// Other mounts use up the room of bytes, and grace periods expire.
constexpr Nanos kRoomTrusted = kSecond;

}  // namespace

QuotaLoans::Account* QuotaLoans::obtain(InodeId id) {
    const Nanos now = loop_.now();
    if (!accounts_.contains(id) && accounts_.size() >= kMaxLoansPerSession) {
        const auto unused = std::ranges::find_if(accounts_, [now](const auto& one) {
            return one.second.lent == 0 && now - one.second.used_at > kLoanAskedAgain;
        });
        if (unused == accounts_.end() || is_sending_) return nullptr;
        accounts_.erase(unused);
    }
    Account& account = accounts_[id];
    account.used_at = now;
    return &account;
}

QuotaLoans::Supply QuotaLoans::prepare(InodeId id, Need need) {
    Account* account = obtain(id);
    if (!account) return Supply::refused;
    const Nanos now = account->used_at;
    const bool lacks_inode = need != Need::limits && account->available == 0 &&
                             (account->limits.inodes || !account->is_known);
    const bool lacks_room = need == Need::inode_and_room && account->limits.bytes &&
                            now - account->room_heard_at > kRoomTrusted;
    if (account->is_known && !lacks_inode && !lacks_room) return Supply::ready;
    if (now < account->refused_until) return Supply::refused;
    account->is_requested = true;
    account->wants_more |= lacks_inode;
    return Supply::requested;
}

void QuotaLoans::wait(Task then) {
    waiting_.push_back(std::move(then));
    if (!is_sending_) send();
}

void QuotaLoans::spend(InodeId id) {
    Account& account = accounts_.at(id);
    if (!account.limits.inodes) return;
    account.spent.push_back(log_.end() + 1);
    if (--account.available >= account.refill_below) return;
    account.refill_below = 0;
    account.is_requested = account.wants_more = true;
    send();
}

uint32_t QuotaLoans::needed(Account& account) const {
    const uint64_t answered = log_.end() - log_.size();
    while (!account.spent.empty() && account.spent.front() <= answered) account.spent.pop_front();
    return account.available + static_cast<uint32_t>(account.spent.size());
}

void QuotaLoans::send() {
    sends_again_ = std::exchange(is_sending_, true);
    if (sends_again_) return;
    std::vector<wire::LoanRequest> asked;
    for (auto& [id, account] : accounts_) {
        if (account.is_requested || account.lent != 0)
            asked.emplace_back(id.value, needed(account), account.wants_more);
    }
    wire::BatchT batch;
    batch.loans = std::make_unique<wire::QuotaLoansT>();
    batch.loans->accounts = asked;
    meta_.send_batch(std::move(batch),
                     [this, asked, times = times_forgotten_](const MetaAnswer& answer) {
                         on_answer(asked, answer.reply, times == times_forgotten_);
                         is_sending_ = false;
                         if (sends_again_) send();
                         for (const Task& then : std::exchange(waiting_, {})) then();
                     });
}

void QuotaLoans::on_answer(const std::vector<wire::LoanRequest>& asked,
                           const wire::MetaReplyT& reply,
                           bool is_current) {
    const Nanos now = loop_.now();
    auto state = reply.quota_states.begin();
    for (const wire::LoanRequest& request : asked) {
        Account& account = accounts_.at(InodeId{request.account()});
        account.wants_more &= !request.wants_more();
        account.is_requested = account.wants_more;
        if (state == reply.quota_states.end() || state->room().root() != request.account()) {
            account.available = 0;
            account.lent = std::min(account.lent, needed(account));
            account.refused_until = now + kLoanAskedAgain;
            continue;
        }
        const wire::QuotaState& told = *state++;
        account.lent = told.lent();
        if (!is_current) continue;
        learn_limits(account, told);
        if (account.lent < request.keep()) account.available = 0;  // it was forfeited
        if (account.lent > request.keep() && now >= account.refused_until) {
            account.available += account.lent - request.keep();
            account.refill_below = account.available / 2;
        } else if (request.wants_more() && account.limits.inodes) {
            account.refused_until = now + kLoanAskedAgain;
        }
    }
}

void QuotaLoans::learn_limits(Account& account, const wire::QuotaState& state) {
    account.limits = {state.limits_bytes(), state.limits_inodes()};
    account.is_known = true;
}

// Only a survey has an epoch. The reply to a batch may be older than the present limits.
void QuotaLoans::learn(const wire::MetaReplyT& reply) {
    if (reply.quota_epoch > epoch_) {
        forget();
        epoch_ = reply.quota_epoch;
    }
    const bool is_current = reply.quota_epoch != 0 && reply.quota_epoch == epoch_;
    for (const wire::QuotaState& state : reply.quota_states) {
        const InodeId id{state.room().root()};
        if (Account* account = is_current ? obtain(id) : nullptr) learn_limits(*account, state);
        if (const auto known = accounts_.find(id); known != accounts_.end())
            known->second.room_heard_at = loop_.now();
    }
}

// An unknown loan is that of an earlier process of this mount. Any request returns it.
void QuotaLoans::on_recall(InodeId id) {
    uint64_t position = 0;
    if (const auto known = accounts_.find(id); known != accounts_.end()) {
        Account& account = known->second;
        account.available = 0;
        account.wants_more = false;
        account.refused_until = loop_.now() + kLoanAskedAgain;
        if (!account.spent.empty()) position = account.spent.back();
    }
    log_.when_answered(position, [this](const Status&) { send(); });
    log_.hurry(position);
}

void QuotaLoans::forget() {
    ++times_forgotten_;
    epoch_ = 0;
    for (auto& [id, account] : accounts_) {
        account.is_known = false;
        account.available = 0;
        account.refused_until = 0;
    }
}

void QuotaLoans::tick() {
    if (is_sending_ || !meta_.ready()) return;
    bool returns = false;
    for (auto& [id, account] : accounts_) {
        if (loop_.now() - account.used_at > kLoanKeptUnused) account.available = 0;
        returns |= needed(account) == 0 && account.lent != 0;
    }
    if (returns) send();
}

}  // namespace lumeofs::client
