// SPDX-License-Identifier: Apache-2.0
#include "client/coherence/quotas.h"

#include "client/coherence/taken_space.h"
#include "common/base/owner.h"

namespace lumeofs::client {
namespace {

constexpr Nanos kReleaseAwaited = 2 * kSecond;

uint64_t block_start(uint64_t offset) { return offset / kBlockSize * kBlockSize; }
uint64_t block_end(uint64_t offset) { return block_start(offset + kBlockSize - 1); }
uint64_t excess(uint64_t amount, uint64_t over) { return amount - std::min(amount, over); }

uint64_t charged_end(const Held& held) { return std::max(held.size, held.attr.reserved_end); }
uint64_t committed_end(const Held& held) {
    return std::max(held.attr.size, held.attr.reserved_end);
}
uint64_t committed_holes(const Held& held) {
    return excess(block_end(committed_end(held)), block_end(held.attr.allocated));
}

// As InodeRow::stored_size() of the leader.
uint64_t charge_of(uint64_t end, uint64_t holes) {
    return std::min(end, excess(block_end(end), holes));
}

// The blocks of the range that the file reaches already.
DataRange blocks_inside(const Held& held, DataRange range) {
    const uint64_t start = block_start(range.offset);
    return {start, excess(block_end(std::min(range.end(), charged_end(held))), start)};
}

uint64_t skipped_by(const Held& held, DataRange range) {
    return excess(block_start(range.offset), block_end(charged_end(held)));
}

// A closed file that may be unlinked. It counts towards quotas until the leader hears of the close.
bool awaits_release(const Inode& inode) {
    return inode.opens.is_registered() && inode.is_unused() &&
           (!inode.held || inode.held->attr.nlink == 0);
}

// A truncation finds everything committed, and may leave skipped ranges beyond the end.
void forget_committed(const Inode& inode) {
    Held& held = *inode.held;
    if (held.size <= held.attr.size) held.holes.skipped = {};
    held.holes.skipped.forget_before(held.attr.size);
    if (!inode.dirty()) held.holes.filled = {};
    if (!held.holes.filled.empty())
        held.holes.filled.forget_before(inode.unwritten.buffer().last_clean() + 1);
}

bool has_gathered_owner(const Held& held) { return held.gathered.uid || held.gathered.gid; }

}  // namespace

// The reply does not count if it predates a change of owner that has returned from memory.
void Quotas::learn_accounts(Inode& inode, const wire::MetaReplyT& reply) {
    Held& held = *inode.held;
    if (reply.owner_quotas && reply.attr) {
        wire::AttrT now = *reply.attr;
        log_.lay_over(&now);
        if (held.gathered.uid.value_or(now.uid) != reply.attr->uid ||
            held.gathered.gid.value_or(now.gid) != reply.attr->gid)
            return;
    }
    const std::vector<InodeId> before = held.quota_accounts;
    held.learn_quota(reply);
    if (held.quota_accounts != before) count_growth(inode);
}

// Under a lease from before, a file may have come below a quota by a link or a restore, or have
// got another owner.
void Quotas::learn(const wire::MetaReplyT& reply) {
    const InodePtr inode = reply.attr ? inodes_.find(InodeId{reply.attr->ino}) : nullptr;
    const Held* held = inode ? inode->held.get() : nullptr;
    const bool is_regrant = held && reply.lease == wire::LeaseMode::write && inode->dirty();
    holes_are_free_ |= reply.holes_are_free;
    const auto learn_room = [&](const wire::QuotaRoom& room) {
        Account& known = accounts_[InodeId{room.root()}];
        if (room.as_of() >= known.room.as_of()) known.room = room;
        if (is_regrant) known.uncommitted += std::min(held->size, kUncommittedMax);
    };
    if (!reply.owner_quotas && reply.quota) learn_room(*reply.quota);
    for (const wire::QuotaRoom& room : reply.rooms) learn_room(room);
    for (const wire::QuotaState& state : reply.quota_states) learn_room(state.room());
    if (held) {
        const bool may_be_chown = reply.owner_quotas && reply.attr->version >= held->attr.version;
        if (held->quota_accounts.empty() || may_be_chown) learn_accounts(*inode, reply);
    }
    if (!blocked_.empty()) loop_.post(lifetime_.guard([this] { resume_writers(); }));
}

void Quotas::on_attached() {
    for (auto& [id, account] : accounts_) account.room = {id.value, account.room.bytes(), 0};
}

void Quotas::change_owner(InodeId ino, InodeId owner, bool limits_bytes) {
    const InodePtr inode = inodes_.find(ino);
    if (!inode || !inode->held) return;
    std::erase_if(inode->held->quota_accounts, [owner](InodeId old) {
        return Owner::is_account(old) && Owner::of(old).kind == Owner::of(owner).kind;
    });
    if (limits_bytes) inode->held->quota_accounts.push_back(owner);
    count_growth(*inode);
}

// --- growth

uint64_t Quotas::holes_of(const Held& held) const {
    if (!holes_are_free_) return 0;
    const bool has_grown = held.size > held.attr.size;
    return committed_holes(held) + (has_grown ? held.holes.skipped.sum_from(held.attr.size) : 0);
}

// An upper bound, which is exact for a file without holes and for a measured range.
uint64_t Quotas::growth_by(const Held& held, DataRange range, Asked asked) const {
    const uint64_t end = charged_end(held), holes = holes_of(held);
    const uint64_t filled =
        std::min(holes, excess(blocks_inside(held, range).length, asked.value_or(0)));
    const uint64_t skipped = holes_are_free_ ? skipped_by(held, range) : 0;
    return excess(charge_of(std::max(end, range.end()), holes - filled + skipped),
                  charge_of(end, holes));
}

// A filled hole is in the tally until the chunkds have the write, and then among their new blocks.
// A commit can overtake buffered appends; they then fill holes too, but are not in the tally.
uint64_t Quotas::uncommitted_growth(const Inode& inode) const {
    const Held* held = inode.held.get();
    if (!held || held->quota_accounts.empty() || !inode.dirty()) return 0;
    uint64_t holes = holes_of(*held);
    if (holes != 0) {
        const Unwritten& changes = inode.unwritten;
        uint64_t overtaken = 0;
        for (const WriteBuffer::Piece& piece : changes.buffer().overlay(0, held->attr.size))
            overtaken += piece.data.size();
        const uint64_t filled = held->holes.filled.sum_from(changes.buffer().last_clean() + 1);
        holes = excess(holes, std::max(filled, overtaken) + changes.chunks.untold_bytes());
    }
    return excess(charge_of(charged_end(*held), holes),
                  charge_of(committed_end(*held), holes_are_free_ ? committed_holes(*held) : 0));
}

// Any bound from kUncommittedMax on causes a recount, so larger growth is capped.
void Quotas::count_growth(const Inode& inode) {
    const uint64_t growth = std::min(uncommitted_growth(inode), kUncommittedMax);
    for (const InodeId id : inode.held->quota_accounts) accounts_.at(id).uncommitted += growth;
}

Inodes::Table Quotas::recount(const std::vector<InodeId>& accounts) {
    Inodes::Table growing;
    for (const InodeId id : accounts) accounts_.at(id).uncommitted = 0;
    for (const auto& [ino, inode] : inodes_.all()) {
        const uint64_t growth = uncommitted_growth(*inode);
        if (growth == 0) continue;
        for (const InodeId id : inode->held->quota_accounts) {
            if (std::ranges::count(accounts, id) == 0) continue;
            accounts_.at(id).uncommitted += growth;
            growing[ino] = inode;
        }
    }
    return growing;
}

// A large reservation grows the file by more than the bound. It needs a fresh answer.
Quotas::Verdict Quotas::compare(const Held& held, DataRange range, Asked asked) const {
    Verdict verdict = Verdict::fits;
    const uint64_t growth = growth_by(held, range, asked);
    if (growth == 0) return verdict;
    for (const InodeId id : held.quota_accounts) {
        const Account& account = accounts_.at(id);
        const uint64_t room = account.room.bytes(), all = account.uncommitted + growth;
        if (asked && growth > room) return Verdict::refused;
        const bool bounded = all <= kUncommittedMax || (asked && growth > kUncommittedMax / 2);
        if (all > room || !bounded) verdict = Verdict::ask;
    }
    return verdict;
}

Quotas::Verdict Quotas::judge(const Inode& inode, DataRange range, Asked asked) {
    const Held& held = *inode.held;
    if (held.quota_accounts.empty()) return Verdict::fits;
    forget_committed(inode);
    if (compare(held, range, {}) != Verdict::fits) {
        recount(held.quota_accounts);
        if (const Verdict exact = compare(held, range, asked); exact != Verdict::fits) return exact;
    }
    accept(inode, range, asked);
    return Verdict::fits;
}

void Quotas::accept(const Inode& inode, DataRange range, Asked asked) {
    Held& held = *inode.held;
    if (held.quota_accounts.empty()) return;
    forget_committed(inode);
    const uint64_t growth = growth_by(held, range, asked);
    for (const InodeId id : held.quota_accounts) {
        Account& account = accounts_.at(id);
        account.uncommitted += growth;
        account.grown += growth;
    }
    if (holes_of(held) != 0)
        held.holes.filled.add(inode.last_change() + 1,
                              excess(blocks_inside(held, range).length, asked.value_or(0)));
    if (holes_are_free_)
        held.holes.skipped.add(block_end(charged_end(held)), skipped_by(held, range));
}

void Quotas::ask_leader(const InodePtr& inode, DataRange range, uint64_t taken, const Task& then) {
    wire::StatFsT op;
    op.ino = inode->ino.value;
    op.growth = inode->held ? growth_by(*inode->held, range, taken) : 0;
    meta_.query({}, op, [=, this, was = inode->shown()](const MetaAnswer& answer) {
        const Attr now = inode->shown();
        if (inode->held && answer.status.is_ok() && now.uid == was.uid && now.gid == was.gid &&
            !has_gathered_owner(*inode->held))
            learn_accounts(*inode, answer.reply);
        // `changes` is the excess over the file's quotas. Without an answer, no page is refused.
        if (inode->held && op.growth != 0) {
            const uint64_t left =
                std::min(kOverdraftMax / 4, excess(kOverdraftMax, answer.reply.changes));
            for (const InodeId id : inode->held->quota_accounts) {
                accounts_.at(id).overdraft = left;
                accounts_.at(id).is_overdrawn = left == 0;
            }
        }
        then();
    });
}

void Quotas::measure(const InodePtr& inode,
                     DataRange range,
                     const std::function<void(uint64_t)>& then) {
    const DataRange inside = blocks_inside(*inode->held, range);
    if (inside.length == 0 || holes_of(*inode->held) == 0) return then(0);
    // An overwrite must not fail with EDQUOT because a chunkd is silent.
    measure_taken_space(meta_, chunks_, inode->ino, inside, [=](const Result<uint64_t>& taken) {
        then(taken ? *taken : inside.length);
    });
}

Quotas::Verdict Quotas::judge_page(const Inode& inode, DataRange range, Asked asked) {
    const std::vector<InodeId>& accounts = inode.held->quota_accounts;
    const uint64_t growth = accounts.empty() ? 0 : growth_by(*inode.held, range, asked);
    const auto lacks_room = [&](InodeId id) {
        return growth != 0 && accounts_.at(id).uncommitted + growth > accounts_.at(id).room.bytes();
    };
    Verdict verdict = Verdict::fits;
    for (const InodeId id : accounts) {
        const Account& account = accounts_.at(id);
        if (!lacks_room(id) || account.overdraft != 0) continue;
        if (!account.is_overdrawn || !(asked || inode.pages.is_overdrawn())) return Verdict::ask;
        verdict = Verdict::overdrawn;
    }
    for (const InodeId id : accounts) {
        if (lacks_room(id)) accounts_.at(id).overdraft = excess(accounts_.at(id).overdraft, growth);
    }
    accept(inode, range, asked);
    return verdict;
}

void Quotas::admit_fault(const InodePtr& inode, DataRange range, const StatusDone& done) {
    if (!inode->held || inode->held->quota_accounts.empty()) return done(Status());
    range.length = std::min(range.length, excess(inode->held->size, range.offset));
    const uint64_t growth = growth_by(*inode->held, range, {});
    const auto has_room = [&](InodeId id) {
        const Account& account = accounts_.at(id);
        return account.uncommitted + growth <= account.room.bytes() || account.overdraft != 0;
    };
    if (growth == 0 || std::ranges::all_of(inode->held->quota_accounts, has_room))
        return done(Status());
    ask_for_page(inode, range, [=, this](Asked asked) {
        if (!asked) inode->pages.quota_overdrawn(false);
        const bool grows = asked && inode->held && growth_by(*inode->held, range, asked) != 0;
        done(grows ? Status(Errc::dquot) : Status());
    });
}

void Quotas::ask_for_page(const InodePtr& inode,
                          DataRange range,
                          const std::function<void(Asked)>& then) {
    ask_leader(inode, range, 0, [=, this] {
        const auto is_overdrawn = [this](InodeId id) { return accounts_.at(id).is_overdrawn; };
        if (!inode->held || std::ranges::none_of(inode->held->quota_accounts, is_overdrawn))
            return then({});
        measure(inode, range, [then](uint64_t taken) { then(taken); });
    });
}

void Quotas::ask(const InodePtr& inode, DataRange range, const std::function<void(Asked)>& then) {
    const uint64_t number = ++asks_;
    blocked_[number] = {inode, range, [then] { then({}); }};
    const auto measured = [=, this](uint64_t taken) {
        ask_leader(inode, range, taken, [=] { then(taken); });
    };
    const Task flushed = [=, this] {
        if (blocked_.erase(number) == 0) return;
        if (!inode->held) return then({});
        measure(inode, range, measured);
    };
    Inodes::Table growing = recount(inode->held->quota_accounts);
    if (has_gathered_owner(*inode->held) || holes_of(*inode->held) != 0)
        growing[inode->ino] = inode;
    flusher_.flush_each(growing, [=, this] {
        if (blocked_.contains(number))
            after_releases(unreleased(), loop_.now() + kReleaseAwaited, flushed);
    });
}

// A stream goes on with the first commit that makes room, so that its pipeline does not drain.
void Quotas::resume_writers() {
    std::vector<InodeId> counted;
    std::vector<Task> resumed;
    std::erase_if(blocked_, [&](const auto& entry) {
        const Held* held = entry.second.inode->held.get();
        if (!held) return false;
        if (std::exchange(counted, held->quota_accounts) != held->quota_accounts) recount(counted);
        if (compare(*held, entry.second.range, {}) != Verdict::fits) return false;
        resumed.push_back(entry.second.then);
        return true;
    });
    for (const Task& then : resumed) then();
}

void Quotas::commit_if_due(const InodePtr& inode) {
    if (!inode->held) return;
    Inodes::Table due;
    for (const InodeId id : inode->held->quota_accounts) {
        Account& account = accounts_.at(id);
        if (account.grown < kUncommittedMax / 4) continue;
        account.grown = 0;
        Inodes::Table growing = recount({id});
        if (account.uncommitted >= kUncommittedMax / 2) due.merge(growing);
    }
    for (const auto& [ino, file] : due) {
        if (!file->unwritten.is_awaited()) flusher_.flush(file, [](const Status&) {});
    }
}

void Quotas::before_clone(const Inode& inode, uint64_t size, const Task& then) {
    if (!inode.held || compare(*inode.held, {0, size}, {}) == Verdict::fits) return then();
    flusher_.flush_each(recount(inode.held->quota_accounts), then);
}

// --- removed files

void Quotas::note_logged_removal() { removals_until_ = loop_.now() + kReleaseAwaited; }

std::vector<InodePtr> Quotas::unreleased() const {
    std::vector<InodePtr> closed;
    for (const auto& [ino, inode] : inodes_.all()) {
        if (awaits_release(*inode)) closed.push_back(inode);
    }
    return closed;
}

bool Quotas::wait_for_freed_space(const Task& then) {
    const std::vector<InodePtr> closed = unreleased();
    if (closed.empty() && loop_.now() >= removals_until_) return false;
    loop_.post(lifetime_.guard(
        [=, this] { after_releases(closed, loop_.now() + kReleaseAwaited, then); }));
    return true;
}

// The deadline keeps one file whose write-back is stuck from holding up the others.
void Quotas::after_releases(std::vector<InodePtr> closed, Nanos until, const Task& then) {
    std::erase_if(closed, [](const InodePtr& inode) { return !awaits_release(*inode); });
    if (closed.empty() || loop_.now() >= until) return then();
    loop_.after(kMillisecond, lifetime_.guard([=, this] { after_releases(closed, until, then); }));
}

}  // namespace lumeofs::client
