// SPDX-License-Identifier: Apache-2.0
// The locks of programs: who holds, who waits; and the end of those that are in the way.
#include <sys/stat.h>

#include "common/base/text.h"
#include "common/base/words.h"
#include "metad/admin/routes.h"
#include "metad/jobs/base/paths.h"
#include "metad/sessions/session_service.h"

namespace lumeofs::metad {
namespace {

constexpr uint64_t kLocksPerAnswer = 900;  // a row each, and a thousand for their paths

// A mount with the lock lease tells of its locks only when it is asked. Inode 0: of all files.
void with_all_locks(Office& at, InodeId ino, const Task& then) {
    for (const auto& [id, session] : at.leader.clients.sessions) {
        if (!ino || at.leader.clients.leases.has_open(id, ino))
            at.parts.sessions.locks().call(id, ino);
    }
    at.leader.loop.after(kLookAgain, at.leader.guarded(then));
}

Json lock_json(Leader& leader, const Lock& lock, const std::string& file, const char* state) {
    const SessionRow session = leader.state.session(lock.session).value_or(SessionRow());
    return {
        {"file", file},
        {"state", state},
        {"session", lock.session.to_string()},
        {"host", session.host},
        {"mount", session.mount},
        {"pid", lock.pid},
        {"kind", lock.flock ? "flock" : "fcntl"},
        {"type", lock.type == LockType::write ? "write" : "read"},
        {"range",
         fmt::format("{}-{}", lock.from, lock.to == Lock::kEnd ? "end" : std::to_string(lock.to))},
        {"since_at", lock.since_ns == 0 ? Json() : Json(date_text(lock.since_ns))}};
}

// A silent lessee may hold anything.
std::vector<Lock> holders_of(const LockService::File& file, const Leader& leader) {
    std::vector<Lock> locks = file.in_force();
    const LiveSession* lessee = leader.clients.sessions.find(file.lessee);
    if (lessee && (!lessee->peer || leader.loop.now() - lessee->last_renewed > 2 * kBeat)) {
        locks.push_back({.type = LockType::write, .session = file.lessee});
    }
    return locks;
}

std::vector<Lock> holders_of(Office& at, InodeId ino) {
    const auto& files = at.parts.sessions.locks().files();
    return files.contains(ino) ? holders_of(files.at(ino), at.leader) : std::vector<Lock>();
}

// The order may be lost with a connection, so it is given again. A mount that does not obey is
// evicted. One that keeps its lock lease has not obeyed.
void await_broken(Office& at, InodeId ino, std::vector<Lock> left, Nanos waited, const Task& then) {
    LockService& locks = at.parts.sessions.locks();
    const std::vector<Lock> held = holders_of(at, ino);
    const SessionId lessee =
        locks.files().contains(ino) ? locks.files().at(ino).lessee : SessionId{};
    std::erase_if(left, [&](const Lock& old) {
        if (old.since_ns == 0) return old.session != lessee;
        return std::ranges::none_of(held, [&](const Lock& one) {
            return one.same_owner(old) && one.since_ns == old.since_ns;
        });
    });
    if (left.empty()) return then();
    for (const Lock& one : left) {
        if (waited % kBeat == 0) locks.call(one.session, ino, wire::RecallKind::break_locks);
        const LiveSession* session = at.leader.clients.sessions.active(one.session);
        if (waited < kRecallLimit || !session || session->evicted) continue;
        at.parts.sessions.evict(one.session, [] {});
    }
    static_assert(kBeat % kLookAgain == 0);
    at.leader.loop.after(kLookAgain, at.leader.guarded([=, &at] {
        await_broken(at, ino, left, waited + kLookAgain, then);
    }));
}

// The programs of `lost` may hold locks in other files.
void with_other_locks(Office& at,
                      InodeId broken,
                      const std::vector<Lock>& lost,
                      const std::function<void(std::vector<Json>, uint64_t count)>& then) {
    std::set<std::pair<SessionId, int32_t>> programs;
    std::set<SessionId> mounts;
    for (const Lock& one : lost) {
        if (one.pid != 0) programs.emplace(one.session, one.pid);
        if (mounts.insert(one.session).second) at.parts.sessions.locks().call(one.session, {});
    }
    at.leader.loop.after(kLookAgain, at.leader.guarded([=, &at] {
        Paths paths(at.leader.state);
        std::vector<Json> items;
        uint64_t count = 0;
        for (const auto& [ino, file] : at.parts.sessions.locks().files()) {
            for (const Lock& one : file.in_force()) {
                if (ino == broken || !programs.contains({one.session, one.pid})) continue;
                if (++count > kLocksPerAnswer) continue;
                items.push_back(lock_json(at.leader, one, paths.called(ino), "holds"));
            }
        }
        then(items, count);
    }));
}

Result<InodeId> locked_file(Office& at, const ApiRequest& request) {
    LFS_ASSIGN(const InodeId ino, inode_of(at.leader.state, request));
    if (!S_ISDIR(at.leader.state.inode(ino).value_or(wire::AttrT()).mode)) return ino;
    return Status(
        Errc::inval,
        fmt::format(
            "{} is a directory: name one file. `lumeofs client locks` lists all that are locked",
            Paths(at.leader.state).called(ino)));
}

}  // namespace

void list_locks(Office& at, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(const uint64_t limit, request.limit());
    const std::string path = request.arguments["path"].text();
    const bool all = path.empty() && request.arguments["inode"].is_null();
    LFS_OR_ANSWER(const InodeId only, all ? Result(InodeId{}) : locked_file(at, request));
    with_all_locks(at, only, [=, &at] {
        Paths paths(at.leader.state);
        std::vector<Json> items;
        uint64_t count = 0;
        const auto add = [&](InodeId ino, const Lock& lock, const char* state) {
            if (++count > std::min(limit, kLocksPerAnswer)) return;
            items.push_back(
                lock_json(at.leader, lock, path.empty() ? paths.called(ino) : path, state));
        };
        for (const auto& [ino, file] : at.parts.sessions.locks().files()) {
            if (only && ino != only) continue;
            for (const Lock& one : holders_of(file, at.leader))
                add(ino, one, file.lessee ? "silent" : "holds");
            for (const LockService::Request& one : file.queue) {
                if (!one.verdict) add(ino, one.lock, "waits");
            }
        }
        done({200, {{"items", items}, {"count", count}}});
    });
}

void break_locks(Office& at, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(const InodeId ino, locked_file(at, request));
    const std::string given = request.arguments["path"].text(),
                      path = given.empty() ? Paths(at.leader.state).called(ino) : given,
                      host = request.arguments["host"].text();
    with_all_locks(at, ino, [=, &at] {
        std::vector<Lock> broken, lost;  // the first of each mount; all
        std::vector<Json> items;
        std::set<SessionId> seen;
        for (const Lock& one : holders_of(at, ino)) {
            const bool first = seen.insert(one.session).second;
            const Json item = lock_json(at.leader, one, path, "broken");
            if (!host.empty() && item["host"].text() != host) continue;
            lost.push_back(one);
            if (first) broken.push_back(one);
            if (items.size() < kLocksPerAnswer) items.push_back(item);
        }
        if (broken.empty() && !seen.empty()) {
            return done(api_error(
                404,
                "not_found",
                fmt::format("{} is locked, but not on the host '{}'", path, host),
                "lumeofs client locks " + (given.empty() ? ino.to_string() : shell_word(given))));
        }
        await_broken(at, ino, broken, 0, [=, &at] {
            with_other_locks(at, ino, lost, [=](const std::vector<Json>& others, uint64_t count) {
                done({200,
                      {{"items", items},
                       {"count", lost.size()},
                       {"others", others},
                       {"others_count", count}}});
            });
        });
    });
}

}  // namespace lumeofs::metad
