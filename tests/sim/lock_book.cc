// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/lock_book.h"

#include <fmt/format.h>

#include "common/base/log.h"
#include "metad/service/metad_service.h"
#include "metad/sessions/session_service.h"

namespace lumeofs::sim {

LockBook::Life LockBook::life_of(size_t client) {
    const Process& process = cluster_.client(client);
    if (!process.vfs || !process.loop) return {client};
    const client::ClientStatus status = process.vfs->status();
    return {client, process.starts, status.sessions_lost, status.session, status.locks_lost};
}

// Its client may not know yet. Only the leader's memory is read: its disk may be in trouble.
bool LockBook::has_ended(const Life& life) {
    const Life now = life_of(life.client);
    if (now.session == life.session && now.locks_lost != life.locks_lost) return true;
    for (size_t i = 0; i < kMetads; ++i) {
        Process& process = cluster_.metad(i);
        metad::Leader* leader =
            process.loop && process.up ? process.metad->service().leader() : nullptr;
        if (leader == nullptr) continue;
        const uint64_t term = leader->term.value;
        last_term_ = std::max(last_term_, term);
        const metad::LiveSession* live = leader->clients.sessions.active(SessionId{life.session});
        if (live && !live->known) continue;  // this leader cannot tell yet
        if (live && !live->outage.locks_unknown && live->outage.locks_taken.empty()) {
            seen_in_term_.try_emplace(life.session, term);
            // The leader that has ended it was cut off, and has not committed that. Or it was only
            // parked, and has resumed.
            const auto ended = ended_in_term_.find(life.session);
            if (ended != ended_in_term_.end() && ended->second <= term) {
                ended_in_term_.erase(ended);
                for (auto& [number, store] : stores_)
                    store.forbidden &=
                        store.by.session != now.session || store.by.locks_lost != now.locks_lost;
            }
        } else if (seen_in_term_.contains(life.session) && seen_in_term_[life.session] <= term) {
            ended_in_term_.try_emplace(life.session, term);
        }
    }
    return ended_in_term_.contains(life.session);
}

bool LockBook::lasts(const Life& life) { return life == life_of(life.client) && has_session(life); }

bool LockBook::has_session(const Life& life) {
    return life.session == life_of(life.client).session && !has_ended(life) &&
           seen_in_term_.contains(life.session);
}

void LockBook::holds(int32_t pid, const Life& life, uint64_t which, LockType type) {
    LFS_LOG(debug, "program {} holds lock {} with type {}", pid, which, static_cast<int>(type));
    holds_.erase({which, pid});
    if (type == LockType::none || !has_session(life)) return;
    for (const auto& [key, other] : holds_) {
        if (key.first != which || std::max(type, other.second) != LockType::write ||
            !has_session(other.first))
            continue;
        cluster_.fail(
            fmt::format("I12: programs {} and {} both hold lock {}", pid, key.second, which));
    }
    holds_[{which, pid}] = {life, type};
}

uint64_t LockBook::store(const Life& life, uint64_t which) {
    const uint64_t number = stores_.size() + 1;
    LFS_LOG(debug, "client {} stores {} under lock {}", life.client + 1, number, which);
    stores_[number] = {.by = life, .which = which, .forbidden = has_ended(life)};
    return number;
}

void LockBook::found(const Life& life, uint64_t which, uint64_t number) {
    LFS_LOG(debug, "client {} finds {} under lock {}", life.client + 1, number, which);
    if (!lasts(life)) return;
    const auto is_forbidden = [this](const Store& one) {
        return one.forbidden && has_ended(one.by);
    };
    if (number != 0 && (!stores_.contains(number) || is_forbidden(stores_[number])))
        return cluster_.fail(
            fmt::format("I13: number {} was stored under no lock, and is seen", number));
    for (auto later = stores_.upper_bound(number); later != stores_.end(); ++later) {
        later->second.missed |= later->second.which == which;
    }
}

void LockBook::tick(InodeId locked) {
    for (size_t client = 0; client < kClients; ++client) has_ended(life_of(client));
    metad::MetadServer* server = cluster_.leader();
    const auto parts = server ? server->service().leadership() : std::nullopt;
    if (!parts || !parts->sessions.locks().files().contains(locked)) return;
    const metad::LockService::File& file = parts->sessions.locks().files().at(locked);
    if (file.lessee && !file.in_force().empty())
        cluster_.fail("I12: the leader has locks beside a lock lease");
    metad::Leader& leader = *server->service().leader();
    if (leader.term.value < last_term_) return;  // it was deposed, and does not know
    for (const auto& [key, hold] : holds_) {
        const SessionId session{hold.first.session};
        const auto* live = leader.clients.sessions.active(session);
        if (!has_session(hold.first) || !live || !live->attached || file.lessee == session)
            continue;
        const auto covers = [&, which = key.first, type = hold.second](const Lock& one) {
            return one.session == session && one.type >= type && one.from <= which &&
                   which <= one.to;
        };
        if (std::ranges::none_of(file.in_force(), covers))
            cluster_.fail(fmt::format(
                "I12: the leader does not know lock {} of program {}", key.first, key.second));
    }
}

void LockBook::check_end() {
    for (const auto& [number, store] : stores_) {
        if (store.missed && (store.synced || lasts(store.by)))
            return cluster_.fail(
                fmt::format("I13: number {} of client {} was not seen under its lock",
                            number,
                            store.by.client + 1));
    }
    metad::MetadServer* server = cluster_.leader();
    const auto parts = server ? server->service().leadership() : std::nullopt;
    if (!parts) return;
    for (const auto& [ino, file] : parts->sessions.locks().files()) {
        std::vector<Lock> left = file.held.all();
        for (const auto& waiter : file.queue) left.push_back(waiter.lock);
        for (size_t client = 0; client < kClients; ++client) {
            if (std::ranges::count(left, SessionId{life_of(client).session}, &Lock::session) > 0)
                cluster_.fail("a lock has outlived its handle");
        }
    }
}

}  // namespace lumeofs::sim
