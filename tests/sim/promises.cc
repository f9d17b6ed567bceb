// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/promises.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "metad/consensus/driver.h"
#include "metad/service/leader.h"
#include "metad/service/metad_service.h"

namespace lumeofs::sim {

namespace {

// Less than kSessionTimeout: its last renewal may have been sent a little before it fell silent.
constexpr Nanos kSilent = kSessionTimeout - 5 * kSecond;
constexpr Nanos kTold = 5 * kSecond;  // in touch for so long: it was heard
// A new leader waits 5 s for the clients of before. A client that reaches it late needs time: a
// dial that began while it was cut off has to end first.
constexpr Nanos kMissed = 2 * kSecond;
constexpr Nanos kNewLeader = 10 * kSecond;
constexpr Nanos kLearnsOfIt = 120 * kSecond;  // until it knows that its session has ended
constexpr Nanos kAnswer = 60 * kSecond;       // a new leader may wait for sessions that are silent
constexpr Nanos kData = 20 * kSecond;
constexpr Nanos kBetween = kSecond / 2;
constexpr Nanos kQuick = kSecond / 2;

bool is_disconnected(metad::MetadServer* server, SessionId id) {
    metad::Leader* leader = server ? server->service().leader() : nullptr;
    const metad::LiveSession* session = leader ? leader->clients.sessions.active(id) : nullptr;
    return session != nullptr && !session->peer;
}

}  // namespace

void Promises::tick() {
    const Nanos now = cluster_.world.now();
    metad::MetadServer* server = cluster_.leader();
    uint64_t leader = 0;
    for (size_t i = 0; i < kMetads; ++i) {
        if (server != nullptr && cluster_.metad(i).metad.get() == server) {
            leader = cluster_.metad(i).id;
        }
    }
    if (leader != leader_) leads_since_ = now;
    leader_ = leader;
    for (size_t i = 0; i < cluster_.clients(); ++i) {
        Process& client = cluster_.client(i);
        Watched& watched = watched_[i];
        if (client.loop == nullptr || !client.started) continue;
        if (watched.start != client.starts) {
            watched = Watched();
            watched.start = client.starts;
            // A session that it lost while it was being mounted was nobody's.
            watched.sessions_lost = client.vfs->status().sessions_lost;
        }
        touch(watched, client, now);
        note_chunkd_cuts(watched, client, now);
        sessions(watched, client, now);
        probe(watched, client, now);
        if (cluster_.data_must_be_answered) data(client);
    }
}

Nanos Promises::quick_since(SessionId session) const {
    for (size_t i = 0; i < watched_.size(); ++i) {
        const Process& client = cluster_.client(i);
        const Watched& watched = watched_[i];
        if (client.loop && client.starts == watched.start && watched.session == session.value)
            return watched.slow_at;
    }
    return cluster_.world.now();
}

void Promises::data(const Process& client) {
    for (const client::OpStatus& op : client.vfs->status().waiting) {
        if (op.waited < kData) continue;
        cluster_.fail(
            fmt::format("{}: {} of inode {} waits for {} s, for {}, though only one chunkd is away",
                        client.name,
                        op.name,
                        op.ino.value,
                        op.waited / kSecond,
                        op.waits_for));
    }
}

void Promises::touch(Watched& watched, const Process& client, Nanos now) {
    // Without a leader nobody can be heard, and nobody is ended for that.
    if (leader_ == 0 && !client.loop->paused()) return;
    const bool cut = leader_ != 0 && (cluster_.network.is_blocked(client.id, leader_) ||
                                      cluster_.network.is_blocked(leader_, client.id));
    if (cut || client.loop->paused()) {
        watched.in_since = 0;
        if (watched.out_since == 0) watched.out_since = now;
    } else if (watched.in_since == 0) {
        watched.in_since = now;
    } else if (now - watched.in_since > kTold) {
        watched.out_since = 0;
    }
    // The session goes on, without the files that others wanted meanwhile [GUARANTEES].
    const bool missed = (cut || client.loop->paused()) && now - leads_since_ < kNewLeader &&
                        now - std::max(watched.out_since, leads_since_) > kMissed;
    // So it does when a client is out of touch and its connection ends: it looks like a dead one.
    // The leader may learn of that end only with the end of the cut, between two of our looks.
    const bool seems_dead = watched.out_since != 0 && now - watched.out_since > kMissed &&
                            (now < cluster_.hung_up_until[client.id] ||
                             is_disconnected(cluster_.leader(), SessionId{watched.session}));
    if (missed || seems_dead) watched.may_lose_until = now + kLearnsOfIt;
    if (watched.out_since != 0 && now - watched.out_since > kSilent) {
        watched.may_end_until = now + kLearnsOfIt;
    }
}

// A client that cannot write a file back loses it to one that can, but keeps its session.
void Promises::note_chunkd_cuts(Watched& watched, const Process& client, Nanos now) {
    for (size_t i = 0; i < cluster_.chunkds(); ++i) {
        const ProcessId chunkd = cluster_.chunkd(i).id;
        if (!cluster_.network.is_blocked(client.id, chunkd) &&
            !cluster_.network.is_blocked(chunkd, client.id))
            continue;
        if (now - std::exchange(watched.chunkd_cut_at, now) > kTold) watched.chunkd_cut_since = now;
        if (now - watched.chunkd_cut_since > kSilent) watched.may_lose_until = now + kLearnsOfIt;
    }
}

void Promises::sessions(Watched& watched, const Process& client, Nanos now) {
    const client::ClientStatus status = client.vfs->status();
    const bool ended = status.session != std::exchange(watched.session, status.session);
    if (status.sessions_lost == std::exchange(watched.sessions_lost, status.sessions_lost)) return;
    const Nanos until =
        ended ? watched.may_end_until : std::max(watched.may_end_until, watched.may_lose_until);
    if (now < until || (cluster_.excuses & kSilence) != 0) return;
    if (!cluster_.sessions_must_live) return;
    cluster_.fail(fmt::format("{} lost its session although it was never silent for {} s",
                              client.name,
                              kSilent / kSecond));
}

void Promises::probe(Watched& watched, Process& client, Nanos now) {
    if (!watched.asking) {
        if (now - watched.asked > kBetween) ask(watched, client);
        return;
    }
    if (now - watched.asked > kQuick) watched.slow_at = now;
    if (leader_ == 0 || watched.in_since == 0) return;
    const Nanos since =
        std::max({watched.asked, watched.in_since, leads_since_, watched.excused_at});
    const bool is_removal = watched.home && !watched.there;
    if (is_removal && now - since > kAnswer / 2 && client.vfs->status().has_closed_data)
        watched.excused_at = now;
    if (now - since < kAnswer) return;
    cluster_.fail(fmt::format("{}: no answer about a name for {} s, though it reaches the leader",
                              client.name,
                              (now - since) / kSecond));
}

void Promises::ask(Watched& watched, Process& client) {
    watched.asking = true;
    watched.asked = cluster_.world.now();
    auto answered = [this, &watched, alive = watched.lifetime.watch()] {
        if (alive.expired()) return false;
        watched.asking = false;
        watched.asked = cluster_.world.now();
        return true;
    };
    const std::string name = "probe" + std::to_string(client.id);
    const client::Caller asks_leader{.check = true};
    client.loop->post([this, &watched, &client, answered, name, asks_leader] {
        if (!watched.home) {
            auto found = [&watched, answered](const Result<client::Attr>& attr) {
                if (answered() && attr.is_ok()) watched.home = attr->ino;
            };
            client.vfs->mkdir(asks_leader,
                              kRootInode,
                              name,
                              0755,
                              [=, &client](const Result<client::Attr>& attr) {
                                  if (attr.code() == Errc::exist) {
                                      return client.vfs->lookup({}, kRootInode, name, found);
                                  }
                                  found(attr);
                              });
            return;
        }
        // The outcome does not matter here, only that there is an answer.
        watched.there = !watched.there;
        if (!watched.there) {
            return client.vfs->rmdir(
                asks_leader, watched.home, "d", [answered](const Status&) { answered(); });
        }
        client.vfs->mkdir(
            asks_leader, watched.home, "d", 0755, [answered](const Result<client::Attr>&) {
                answered();
            });
    });
}

}  // namespace lumeofs::sim
