// SPDX-License-Identifier: Apache-2.0
#include "client/coherence/locks.h"

#include "common/base/log.h"
#include "common/base/planted_bug.h"
#include "common/wire/bounds.h"
#include "common/wire/lock_row.h"

namespace lumeofs::client {
namespace {

constexpr Nanos kUnlockPatience = 2 * kSecond;
constexpr size_t kLockChangesMax = 256;

// A lock may also take the place of others, or cut one in two.
bool fits(const LockSet& held, size_t asked, const Lock& lock) {
    if (held.size() + asked + 2 <= kMaxLocksPerFile) return true;
    return held.size_after(lock) + asked <= std::max<size_t>(kMaxLocksPerFile, held.size());
}

}  // namespace

void Locks::set(InodeId ino, const Lock& lock) {
    File& file = files_[ino];
    file.held.set(lock);
    file.remember(lock);
    meta_.recorder().lock_changed(ino, lock);
}

std::vector<Lock> Locks::remove_if(InodeId ino, const LockSet::Filter& goes) {
    File& file = files_[ino];
    std::vector<Lock> gone = file.held.remove_if(goes);
    const Recorder::Transaction all(meta_.recorder());
    for (Lock one : gone) {
        one.type = LockType::none;
        file.remember(one);
        meta_.recorder().lock_changed(ino, one);
    }
    return gone;
}

void Locks::may_have_released(InodeId ino) {
    released_[ino] = loop_.now();
    if (!has_any(ino)) files_.erase(ino);
}

void Locks::File::remember(const Lock& change) {
    if (changes && changes->size() == kLockChangesMax) changes.reset();
    if (changes) changes->push_back(change);
}

bool Locks::File::overtakes_waiter(const Lock& lock, uint64_t number) const {
    const auto conflicts = [&](const auto& one) { return one.second.lock.conflicts(lock); };
    return std::any_of(asked.begin(), asked.lower_bound(number), conflicts) &&
           !held.has_owner(lock);
}

bool Locks::File::waits_for(const std::function<bool(uint64_t)>& is_meant) const {
    return std::ranges::any_of(asked, [&](const auto& one) {
        return one.second.wish == LockWish::wait &&
               std::ranges::any_of(held.obstacles(one.second.lock), is_meant, &Lock::owner);
    });
}

const LockSet& Locks::held(InodeId ino) const {
    static const LockSet none;
    return tracks(ino) ? files_.at(ino).held : none;
}

// --- for programs

void Locks::ask(const Caller& caller, InodeId ino, Lock lock, LockWish wish, Done<Lock> done) {
    // F_OFD_GETLK with F_UNLCK asks for the owner's own lock in the range.
    if (wish == LockWish::test && lock.type == LockType::none) {
        for (const Lock& one : held(ino).touching(lock)) {
            if (one.overlaps(lock)) return done(held(ino).whole(one));
        }
        return done(Lock());
    }
    File& file = files_[ino];
    const bool takes_room = wish != LockWish::test && !fits(file.held, file.asked.size(), lock);
    if (takes_room || file.asked.size() >= kMaxLocksPerFile) return done(Errc::nolck);
    lock.since_ns = meta_.cluster_now();
    if (lock.flock) {
        // As Linux: the shared lock goes first, or two who both want more would wait for ever.
        for (Lock one : file.held.touching(lock)) {
            if (std::exchange(one.type, LockType::none) < lock.type) set(ino, one);
        }
        if (waits(wish)) wish = LockWish::wait_blindly;
    } else if (const Lock* obstacle = file.held.find_obstacle(lock); obstacle && !waits(wish)) {
        return wish == LockWish::test ? done(file.held.whole(*obstacle)) : done(Errc::again);
    }
    if (wish == LockWish::wait) {
        const bool is_free = file.lease != 0 && meta_.lease_valid() &&
                             !file.held.find_obstacle(lock) &&
                             !file.overtakes_waiter(lock, UINT64_MAX);
        if (!is_free) declare_waits_for(lock.owner);
        waiting_owners_.insert(lock.owner);
    }
    if (waits(wish) && caller.op != 0) waiting_[caller.op] = ino;
    file.asked[++last_number_] = {caller, lock, wish, std::move(done), loop_.now()};
    changed(ino);
}

void Locks::unlock(InodeId ino, const Lock& range, const StatusDone& done) {
    const auto file = files_.find(ino);
    if (file == files_.end() || !file->second.held.weakens(range))
        return after_earlier_unlocks(ino, [done] { done(Status()); });
    if (!fits(file->second.held, 0, range)) return done(Status(Errc::nolck));
    set(ino, range);
    released_[ino] = loop_.now();
    changed(ino, [done] { done(Status()); });
}

bool Locks::ends_writing(InodeId ino, Lock range) const {
    range.type = std::max(range.type, LockType::read);
    return held(ino).weakens(range);
}

void Locks::descriptor_closed(InodeId ino, HandleId handle, uint64_t owner, const Task& done) {
    const auto found = files_.find(ino);
    if (found == files_.end()) return after_earlier_unlocks(ino, done);
    File& file = found->second;
    const Lock everything{.owner = owner};
    const bool gone = file.held.has_owner(everything);
    if (gone) {
        set(ino, everything);
        released_[ino] = loop_.now();
    }
    const bool may_go = std::ranges::any_of(file.held.holders(), [handle](const auto& one) {
        return std::get<0>(one.first) == handle;
    });
    if (may_go) file.closing_until = loop_.now() + kLastCloseLate;
    gone || may_go ? changed(ino, done) : after_earlier_unlocks(ino, done);
}

// A crashed client may have carried this call out without telling the leader.
void Locks::after_earlier_unlocks(InodeId ino, const Task& done) {
    released_.contains(ino) && !meta_.lease_valid() ? changed(ino, done) : done();
}

void Locks::handle_closed(InodeId ino, HandleId handle) {
    lost_.closed(handle);
    const auto file = files_.find(ino);
    if (file == files_.end()) return;
    const auto goes = [handle](const Lock& one) {
        return one.handle == handle
                   ? !planted_bug("client.release_keeps_locks")
                   : one.handle == handle + 1 && planted_bug("client.release_drops_next_lock");
    };
    if (remove_if(ino, goes).empty()) return;
    released_[ino] = loop_.now();
    changed(ino);
}

void Locks::interrupt(OpId op) {
    if (!waiting_.contains(op)) return;
    const InodeId ino = waiting_.at(op);
    const auto& asked = files_.at(ino).asked;
    settle(ino,
           std::ranges::find_if(asked, [op](const auto& one) { return one.second.caller.op == op; })
               ->first,
           Errc::intr);
    changed(ino);
}

// --- the lease

void Locks::take_lease(InodeId ino, uint64_t grant) {
    if (grant <= void_grants_) return;
    files_[ino].lease = grant;
    files_[ino].changes.reset();
    advance(ino);
}

void Locks::end_lease(File& file) {
    void_grants_ = std::max(void_grants_, std::exchange(file.lease, 0));
    file.changed = true;
}

void Locks::decide_here(InodeId ino, File& file) {
    file.changed = false;
    confirm(file, UINT64_MAX);
    for (auto next = file.asked.begin(); next != file.asked.end() && meta_.lease_valid();) {
        const auto& [number, asked] = *next++;
        const Lock* obstacle = file.held.find_obstacle(asked.lock);
        if (obstacle && waits(asked.wish)) continue;
        // Only the leader lets an earlier waiter go first.
        if (waits(asked.wish) && file.overtakes_waiter(asked.lock, number)) return end_lease(file);
        const bool frees = !obstacle && file.held.weakens(asked.lock);
        settle(ino, number, obstacle ? Errc::again : Errc::ok, obstacle ? *obstacle : Lock());
        if (frees) next = file.asked.begin();
    }
    if (file.asked.empty()) return void(local_waits_.erase(ino));
    local_waits_.insert(ino);
    const auto is_waiting = [this](uint64_t owner) { return waiting_owners_.contains(owner); };
    if (meta_.lease_valid() && file.waits_for(is_waiting)) end_lease(file);
}

// The owner is about to wait. The leader hears of the earlier waits first, because the request
// that closes a cycle is the one to fail.
void Locks::declare_waits_for(uint64_t owner) {
    for (const InodeId ino : std::exchange(local_waits_, {})) {
        const auto file = files_.find(ino);
        if (file == files_.end() || file->second.lease == 0) continue;
        if (!file->second.waits_for([owner](uint64_t holder) { return holder == owner; })) {
            local_waits_.insert(ino);
            continue;
        }
        end_lease(file->second);
        advance(ino);
    }
}

// --- declarations

void Locks::changed(InodeId ino, const Task& told) {
    File& file = files_[ino];
    file.changed = true;
    if (told) when_told(file, told);
    advance(ino);
}

void Locks::advance(InodeId ino) {
    File& file = files_.at(ino);
    if (file.lease != 0) decide_here(ino, file);
    if (file.lease != 0 || file.declaring != 0) return;
    if (!std::exchange(file.changed, false)) {
        if (file.held.empty() && file.asked.empty()) closed(ino);
        return;
    }
    file.declaring = ++last_number_;
    wire::LocksT said = declaration(ino, file);
    file.base = 0;
    file.changes.emplace();
    meta_.session_request(std::move(said),
                          [this, ino, serial = file.declaring](const MetaAnswer& answer) {
                              on_answer(ino, serial, answer);
                          });
}

wire::LocksT Locks::declaration(InodeId ino, const File& file) const {
    wire::LocksT said;
    said.ino = ino.value;
    said.serial = file.declaring;
    said.void_grants = void_grants_;
    said.closing = loop_.now() < file.closing_until;
    const auto row = [](Lock lock) {
        if (is_unidentified(lock.pid)) lock.pid = 0;
        return row_of(lock);
    };
    said.base = file.changes ? file.base : 0;
    for (const Lock& one : said.base != 0 ? *file.changes : file.held.all())
        said.held.push_back(row(one));
    for (const auto& [number, one] : file.asked)
        said.asked.emplace_back(number, row(one.lock), static_cast<uint8_t>(one.wish));
    return said;
}

void Locks::on_answer(InodeId ino, uint64_t serial, const MetaAnswer& answer) {
    const auto found = files_.find(ino);
    if (found == files_.end() || found->second.declaring != serial) return;
    File& file = found->second;
    file.declaring = 0;
    const uint64_t grant = answer.reply.lock_lease;
    if (serial <= attached_at_ || answer.status.code() == Errc::conflict ||
        (grant != 0 && grant <= void_grants_)) {
        return changed(ino);
    }
    if (grant != 0) return take_lease(ino, grant);
    if (answer.status.is_ok() && answer.reply.keeps_locks) file.base = serial;
    confirm(file, serial);
    if (!answer.status.is_ok()) {
        while (!file.asked.empty() && file.asked.begin()->first < serial)
            settle(ino, file.asked.begin()->first, Errc::nolck);
    }
    for (const wire::LockVerdict& one : answer.reply.verdicts) {
        // An old answer may be read after a long pause. The leader calls again.
        if (file.lease != 0 || !meta_.lease_valid()) break;
        settle(ino, one.number(), static_cast<Errc>(one.errc()), lock_of(one.obstacle()));
    }
    advance(ino);
}

// Programs are answered in later tasks: none of them comes back into the middle of a change.
void Locks::settle(InodeId ino, uint64_t number, Errc verdict, const Lock& obstacle) {
    File& file = files_.at(ino);
    auto node = file.asked.extract(number);
    if (!node) return;
    Asked& asked = node.mapped();
    if (asked.wish == LockWish::wait) waiting_owners_.erase(waiting_owners_.find(asked.lock.owner));
    if (verdict == Errc::deadlk && asked.caller.waits() && options_.waits_as_process &&
        !options_.waits_as_process(asked.caller.pid)) {
        asked.wish = LockWish::wait_blindly;
        file.asked[++last_number_] = std::move(asked);
        file.changed = true;
        return;
    }
    waiting_.erase(asked.caller.op);
    const bool test = asked.wish == LockWish::test;
    const bool fine = verdict == Errc::ok || (test && verdict == Errc::again);
    const Task answer = [=, done = std::move(asked.done)] {
        fine ? done(obstacle) : done(verdict);
    };
    file.changed |= !asked.caller.waits();
    if (!fine || test || !asked.caller.waits()) return loop_.post(answer);
    has_begun(asked.caller.fate);
    const bool less = file.held.weakens(asked.lock);
    set(ino, asked.lock);
    file.changed |= less;
    less ? when_told(file, answer) : loop_.post(answer);
}

void Locks::when_told(File& file, const Task& done) {
    if (file.lease != 0) return loop_.post(done);
    const Task answer = once(done);
    const TimerId timer = loop_.after(kUnlockPatience, answer);
    file.told.emplace_back(last_number_, [this, timer, answer] {
        loop_.cancel(timer);
        answer();
    });
}

void Locks::confirm(File& file, uint64_t serial) {
    std::erase_if(file.told, [&](const auto& one) {
        if (one.first < serial) loop_.post(one.second);
        return one.first < serial;
    });
}

// --- what the session tells

bool Locks::has_any(InodeId ino) const {
    const auto file = files_.find(ino);
    return file != files_.end() && !(file->second.held.empty() && file->second.asked.empty());
}

std::vector<InodeId> Locks::in_use() const {
    std::vector<InodeId> found;
    for (const auto& [ino, file] : files_) {
        if (has_any(ino)) found.push_back(ino);
    }
    return found;
}

void Locks::on_recall(const wire::RecallT& recall) {
    void_grants_ = std::max(void_grants_, recall.last_grant);
    for (InodeId ino : recall.ino == 0 ? in_use() : std::vector{InodeId{recall.ino}}) {
        if (recall.kind == wire::RecallKind::break_locks) drop_held(ino);
        end_lease(files_[ino]);
        advance(ino);
    }
}

void Locks::on_time() {
    for (InodeId ino : in_use()) {
        if (!files_.at(ino).asked.empty()) changed(ino);
    }
}

uint64_t Locks::declare(std::vector<wire::OpenRecordT>& opens) {
    for (auto& [ino, file] : files_) file.changes.reset();
    std::set<InodeId> named;
    for (wire::OpenRecordT& open : opens) {
        const auto file = files_.find(InodeId{open.ino});
        if (file == files_.end() || planted_bug("client.locks_not_declared")) continue;
        named.insert(file->first);
        if (file->second.lease != 0 && !meta_.lease_valid()) end_lease(file->second);
        open.lock_lease = file->second.lease != 0;
        if (!open.lock_lease)
            open.locks = std::make_unique<wire::LocksT>(declaration(file->first, file->second));
    }
    for (auto& [ino, file] : files_) {
        if (!named.contains(ino)) file.lease = 0;
    }
    return attached_at_ = last_number_;
}

std::set<InodeId> Locks::held_in_outage() const {
    std::set<InodeId> found;
    for (const auto& [ino, file] : files_) {
        if (!file.held.empty()) found.insert(ino);
    }
    for (const auto& [ino, release] : released_) {
        if (is_in_outage(release)) found.insert(ino);
    }
    return found;
}

Locks::Loss Locks::lose(InodeId ino) {
    const auto release = released_.extract(ino);
    Loss loss{.holders_known = !release || !is_in_outage(release.mapped())};
    for (const Lock& one : files_[ino].held.all()) {
        loss.was_held = true;
        loss.holders_known &= one.pid != 0;
    }
    closed(ino);
    return loss;
}

void Locks::tick() {
    std::erase_if(released_, [this](const auto& one) { return !is_in_outage(one.second); });
    time_out_waiters();
}

void Locks::time_out_waiters() {
    const Nanos limit = loop_.now() - options_.timeo;
    if (!options_.soft || meta_.responsive() || meta_.last_heard() > limit) return;
    for (InodeId ino : in_use()) {
        std::vector<uint64_t> expired;
        for (const auto& [number, one] : files_.at(ino).asked) {
            if (one.since <= limit) expired.push_back(number);
        }
        for (uint64_t number : expired) settle(ino, number, Errc::timedout);
        if (!expired.empty()) changed(ino);
    }
}

void Locks::drop_held(InodeId ino) {
    const Recorder::Transaction with_fences(meta_.recorder());
    for (const Lock& one : remove_if(ino, [](const Lock&) { return true; })) {
        if (!lost_.add(ino, one)) continue;
        LFS_LOG(error,
                "{0} has lost its lock on inode {1} through `lumeofs client break` or an "
                "outage: all its changes fail with EIO until it closes that file",
                is_unidentified(one.pid) ? fmt::format("user {}", ~one.pid)
                                         : fmt::format("process {}", one.pid),
                ino.value);
    }
}

void Locks::closed(InodeId ino) {
    const auto found = files_.find(ino);
    if (found == files_.end()) return;
    File& file = found->second;
    drop_held(ino);
    while (!file.asked.empty()) settle(ino, file.asked.begin()->first, Errc::io);
    confirm(file, UINT64_MAX);
    files_.erase(found);
}

void Locks::lose_all() {
    while (!files_.empty()) closed(files_.begin()->first);
    released_.clear();
    void_grants_ = 0;
}

}  // namespace lumeofs::client
