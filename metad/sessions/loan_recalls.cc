// SPDX-License-Identifier: Apache-2.0
#include "metad/sessions/loan_recalls.h"

#include <algorithm>
#include <utility>

#include "common/base/log.h"
#include "common/wire/codec.h"
#include "common/wire/id_map.h"
#include "common/wire/method.h"

namespace lumeofs::metad {
namespace {

constexpr Nanos kLoanPollLeast = 2 * kMillisecond;
constexpr Nanos kLoanPollMost = 100 * kMillisecond;
constexpr Nanos kLoanPause = 2 * kSecond;

}  // namespace

void LoanRecalls::recall(InodeId account, Task then) {
    const Nanos now = leader_.loop.now();
    std::erase_if(recalls_, [now](const auto& one) { return one.second.is_over(now); });
    Recall& recall = recalls_[account];
    recall.waiting.push_back(std::move(then));
    if (recall.waiting.size() > 1) return;
    recall.began = now;
    recall.sent_at.clear();
    poll(account);
}

bool LoanRecalls::must_forfeit(const LiveSession* borrower, const Recall& recall) const {
    if (!borrower || borrower->lapse == Lapse::committed) return true;
    if (!borrower->peer && fencing_.silence(borrower->last_renewed) > leader_.settings.client_lease)
        return true;
    return fencing_.silence(std::min(borrower->last_renewed, recall.began)) > kSessionTimeout;
}

void LoanRecalls::poll(InodeId account) {
    const Nanos now = leader_.loop.now();
    Recall& recall = recalls_.at(account);
    const std::map<SessionId, uint32_t> loans = leader_.state.quota_loans(account);
    if (loans.empty()) {
        recall.paused_until = now + kLoanPause;
        for (Task& then : std::exchange(recall.waiting, {})) leader_.loop.post(std::move(then));
        return;
    }
    const Nanos pause = std::clamp((now - recall.began) / 2, kLoanPollLeast, kLoanPollMost);
    leader_.loop.after(pause, leader_.guarded([this, account] { poll(account); }));
    for (const auto& [id, inodes] : loans) {
        const auto [sent, is_first] = recall.sent_at.try_emplace(id, now);
        if (!is_first && now - sent->second < kSecond) continue;
        sent->second = now;
        const LiveSession* borrower = clients_.sessions.active(id);
        if (must_forfeit(borrower, recall)) {
            if (fencing_.is_proposing(id)) continue;
            LFS_LOG(warn, "session {} does not respond, and forfeits its quota loans", id.value);
            wire::CommandOpUnion op;
            op.Set(wire::ApplyTakeT());
            op.AsApplyTake()->loans_of = id.value;
            fencing_.propose(id, std::move(op), [](bool) {});
        } else if (borrower->peer) {
            wire::RecallT message;
            message.session = id.value;
            message.ino = account.value;
            message.of_loan = true;
            borrower->peer->push(static_cast<uint16_t>(Method::recall),
                                 wire::encode<wire::Recall>(message));
        }
    }
}

bool LoanRecalls::may_borrow(const wire::ExportT& exported, InodeId account) const {
    if (exported.read_only) return false;
    if (Owner::is_account(account)) {
        const Owner owner = Owner::of(account);
        const bool is_group = owner.kind == Owner::Kind::group;
        // A setgid directory can give its files any group.
        return !exported.ids || wire::may_be(*exported.ids, owner.id, is_group) ||
               (is_group && !exported.ids->hides());
    }
    const InodeId root{exported.root};
    std::map<InodeId, bool> below_root, below_account;
    return leader_.state.is_below(account, root, &below_root) ||
           leader_.state.is_below(root, account, &below_account);
}

void LoanRecalls::restrict(SessionId session, wire::BatchT* batch) const {
    if (!batch->loans) return;
    const LiveSession* borrower = clients_.sessions.find(session);
    std::erase_if(batch->loans->accounts, [&](const wire::LoanRequest& one) {
        return !borrower ||
               (borrower->exported && !may_borrow(*borrower->exported, InodeId{one.account()}));
    });
    for (wire::LoanRequest& one : batch->loans->accounts) {
        const auto recall = recalls_.find(InodeId{one.account()});
        if (recall != recalls_.end() && !recall->second.is_over(leader_.loop.now()))
            one = {one.account(), one.keep(), false};
    }
}

}  // namespace lumeofs::metad
