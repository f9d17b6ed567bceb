// SPDX-License-Identifier: Apache-2.0
#include "metad/jobs/writer_watch.h"

#include <algorithm>

#include "common/base/text.h"
#include "metad/service/sessions/conflicts.h"
#include "metad/service/sessions/session_service.h"

namespace lumeofs::metad {
namespace {

constexpr Nanos kWriteBackStuckAfter = 10 * kSecond;
constexpr Nanos kCrashReportedFor = kHour;
constexpr size_t kSessionsReadPerBeat = 500;
constexpr size_t kInspectionsPerBeat = 4;  // each walks all write leases
constexpr size_t kNotesPerBeat = 16;
constexpr size_t kMountTextMax = 256;
constexpr std::string_view kIdleNote = "idle", kWritingNote = "writing";

std::string loss_note(const ClientTraffic& traffic) {
    return traffic.lost_in_crash == 0 ? "" : "lost " + std::to_string(traffic.lost_in_crash);
}

}  // namespace

void WriterWatch::tick() {
    follow_sessions();
    inspect_leases();
    if (leader_.format() >= 3 && proposals_ == 0) update_notes();
}

const LiveSession* WriterWatch::find(SessionId id) const {
    const auto parked = sessions_.parked().find(id);
    return parked != sessions_.parked().end() ? &parked->second : leader_.sessions.active(id);
}

void WriterWatch::follow_sessions() {
    std::erase_if(watched_, [this](const auto& one) { return !find(one.first); });
    std::erase_if(newest_, [this](const auto& one) { return !watched_.contains(one.second); });
    size_t read = 0;
    const auto watch = [&](SessionId id) {
        if (watched_.contains(id) || !find(id) || ++read > kSessionsReadPerBeat) return;
        const auto row = leader_.state.session(id);
        if (!row) return;
        const MountPoint point{row->host, row->mount, row->credential};
        watched_[id] = {excerpt(row->host) + ":" + excerpt(row->mount, kMountTextMax)};
        // Other clients give the name of their program, of which many can run at once.
        if (!row->mount.starts_with('/')) return;
        const auto [newest, is_first] = newest_.try_emplace(point, id);
        if (is_first) return;
        watched_.at(std::min(newest->second, id)).remounted_at = leader_.loop.now();
        newest->second = std::max(newest->second, id);
    };
    for (const auto& [id, session] : sessions_.parked()) watch(id);
    for (const auto& [id, session] : leader_.sessions) watch(id);
}

// Outage::was_writing covers only open files. This also sees directories, and runs before other
// sessions can take them.
void WriterWatch::inspect_leases() {
    size_t inspected = 0;
    for (auto& [id, watched] : watched_) {
        const LiveSession* session = leader_.sessions.active(id);
        if (!session || !session->known) continue;
        if (leader_.loop.now() - session->last_renewed < 2 * kBeat) {
            if (session->attached) watched.held_write_lease.reset();
        } else if (!watched.held_write_lease && !session->outage.locks_unknown &&
                   ++inspected <= kInspectionsPerBeat) {
            watched.held_write_lease = std::ranges::any_of(
                leader_.leases.written(),
                [&](InodeId ino) { return leader_.leases.held(session->id, ino) == Lease::write; });
        }
    }
}

const DirectiveRow* WriterWatch::note(SessionId id, std::string_view word) const {
    return leader_.directive(Directive::dormant, NodeId{id.value}, word);
}

std::string_view WriterWatch::verdict(const LiveSession& session) const {
    if (!sessions_.is_asleep(session.id)) return "";
    const Watched& watched = watched_.at(session.id);
    if (watched.remounted_at && *watched.remounted_at >= session.last_renewed) return kIdleNote;
    for (const std::string_view word : {kIdleNote, kWritingNote}) {
        const DirectiveRow* noted = note(session.id, word);
        if (noted && noted->since >= sessions_.dormancy(session.id)->since) return word;
    }
    if (session.traffic.unwritten_bytes > 0) return kWritingNote;
    if (session.outage.was_writing || watched.held_write_lease.value_or(false))
        return session.outage.hung_up ? "" : kWritingNote;
    return watched.held_write_lease.has_value() ? kIdleNote : "";
}

bool WriterWatch::is_obsolete(const DirectiveRow& row) const {
    const SessionId id{row.node.value};
    const LiveSession* session = find(id);
    if (!session) return true;
    if (!watched_.contains(id)) return false;
    if (row.word == kIdleNote || row.word == kWritingNote)
        return row.word != verdict(*session) || row.since < sessions_.dormancy(id)->since;
    return session->traffic.has_reported && row.word != loss_note(session->traffic);
}

// A proposal that fails is repeated in the next beat.
void WriterWatch::update_notes() {
    std::vector<std::pair<DirectiveRow, bool>> changes;  // true: withdraw it
    for (const auto& [id, watched] : watched_) {
        const LiveSession& session = *find(id);
        for (const std::string& word :
             {std::string(verdict(session)), loss_note(session.traffic)}) {
            if (word.empty() || note(id, word)) continue;
            changes.emplace_back(DirectiveRow{.kind = Directive::dormant,
                                              .node = NodeId{id.value},
                                              .word = word,
                                              .amount = Dormancy::kAsleepMarked},
                                 false);
        }
    }
    for (const DirectiveRow& row : leader_.directives()) {
        if (row.kind == Directive::dormant && !row.word.empty() && is_obsolete(row))
            changes.emplace_back(row, true);
    }
    // Withdrawals go first, so that clients whose reports keep changing cannot pile up notes.
    std::ranges::reverse(changes);
    changes.resize(std::min(changes.size(), kNotesPerBeat));
    for (const auto& [row, withdraws] : changes) {
        ++proposals_;
        leader_.direct(
            row, [this](const Status&) { --proposals_; }, withdraws);
    }
}

WriterFacts WriterWatch::facts() const {
    WriterFacts facts;
    const auto age_of = [this](const DirectiveRow& row) {
        return std::max<Nanos>(0, leader_.loop.wall_now() - row.since);
    };
    for (const auto& [id, watched] : watched_) {
        const LiveSession* session = find(id);
        if (!session) continue;
        const ClientTraffic& traffic = session->traffic;
        if (sessions_.is_asleep(id)) {
            if (const std::string_view word = verdict(*session); word != kIdleNote) {
                (word.empty() ? facts.dormant_unknown : facts.dormant_writers)
                    .push_back({id,
                                watched.name,
                                age_of(*sessions_.dormancy(id)),
                                traffic.unwritten_bytes});
            }
        } else if (session->peer) {
            facts.unwritten_bytes += traffic.unwritten_bytes;
            if (traffic.stalled >= kWriteBackStuckAfter) {
                facts.stuck.push_back({id,
                                       watched.name,
                                       traffic.stalled,
                                       traffic.unwritten_bytes,
                                       traffic.stalled_on});
            }
        }
        if (traffic.lost_in_crash == 0) continue;
        const DirectiveRow* noted = note(id, loss_note(traffic));
        const Nanos age = noted ? age_of(*noted) : leader_.loop.now() - traffic.loss_reported_at;
        if (age < kCrashReportedFor)
            facts.crashed.push_back({id, watched.name, age, traffic.lost_in_crash});
    }
    return facts;
}

}  // namespace lumeofs::metad
