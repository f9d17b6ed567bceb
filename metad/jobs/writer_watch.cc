// SPDX-License-Identifier: Apache-2.0
#include "metad/jobs/writer_watch.h"

#include <algorithm>

#include "common/base/text.h"
#include "metad/jobs/base/paths.h"
#include "metad/namespace/records/write_fence.h"
#include "metad/sessions/session_service.h"

namespace lumeofs::metad {
namespace {

constexpr Nanos kWriteBackStuckAfter = 10 * kSecond;
constexpr Nanos kCrashReportedFor = kHour;
constexpr size_t kSessionsReadPerBeat = 500;
constexpr size_t kInspectionsPerBeat = 4;  // each walks all write leases
constexpr size_t kNotesPerBeat = 16;
constexpr size_t kMountTextMax = 256;
constexpr uint32_t kRowsForFencedNames = 400;
constexpr size_t kFencesWithPaths = 10;

}  // namespace

void WriterWatch::tick() {
    follow_sessions();
    inspect_leases();
    if (proposals_ == 0) update_notes();
}

const LiveSession* WriterWatch::find(SessionId id) const {
    const auto parked = sessions_.dormant().parked().find(id);
    return parked != sessions_.dormant().parked().end() ? &parked->second
                                                        : leader_.clients.sessions.active(id);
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
        const bool is_path = row->mount.starts_with('/');
        watched_[id] = {
            excerpt(row->host) + ":" + excerpt(row->mount, kMountTextMax),
            is_path && row->mount.size() <= kMountTextMax ? shell_word(row->mount) : "MOUNTPOINT"};
        // Other clients give the name of their program, of which many can run at once.
        if (!is_path) return;
        const auto [newest, is_first] = newest_.try_emplace(point, id);
        if (is_first) return;
        watched_.at(std::min(newest->second, id)).remounted_at = leader_.loop.now();
        newest->second = std::max(newest->second, id);
    };
    for (const auto& [id, session] : sessions_.dormant().parked()) watch(id);
    for (const auto& [id, session] : leader_.clients.sessions) watch(id);
}

// Outage::was_writing covers only open files. This also sees directories, and runs before other
// sessions can take them.
void WriterWatch::inspect_leases() {
    size_t inspected = 0;
    for (auto& [id, watched] : watched_) {
        const LiveSession* session = leader_.clients.sessions.active(id);
        if (!session || !session->known) continue;
        if (leader_.loop.now() - session->last_renewed < 2 * kBeat) {
            if (session->attached) watched.held_write_lease.reset();
        } else if (!watched.held_write_lease && !session->outage.locks_unknown &&
                   ++inspected <= kInspectionsPerBeat) {
            watched.held_write_lease =
                std::ranges::any_of(leader_.clients.leases.written(), [&](InodeId ino) {
                    return leader_.clients.leases.held(session->id, ino) == Lease::write;
                });
        }
    }
}

std::optional<WriterWatch::Verdict> WriterWatch::verdict(const LiveSession& session) const {
    if (!sessions_.dormant().is_asleep(session.id)) return std::nullopt;
    if (sessions_.orphans().processes().is_expendable(session.id)) return Verdict::idle;
    if (record::StopConfirmation::exists(leader_.records(), session.id)) return Verdict::idle;
    const Watched& watched = watched_.at(session.id);
    if (watched.remounted_at && *watched.remounted_at >= session.last_renewed) return Verdict::idle;
    for (const Verdict one : {Verdict::idle, Verdict::writing}) {
        const auto noted = record::DormancyVerdict::load(leader_.records(), session.id, one);
        if (noted && noted->since >= sessions_.dormant().find(session.id)->since) return one;
    }
    if (session.traffic.unwritten_bytes > 0) return Verdict::writing;
    if (session.outage.was_writing || watched.held_write_lease.value_or(false))
        return session.outage.hung_up ? std::nullopt : std::optional(Verdict::writing);
    return watched.held_write_lease.has_value() ? std::optional(Verdict::idle) : std::nullopt;
}

bool WriterWatch::is_obsolete(const record::WriterNote& note) const {
    const SessionId id = note.session;
    const LiveSession* session = find(id);
    if (!session) return true;
    if (!watched_.contains(id)) return false;
    if (note.verdict)
        return note.verdict != verdict(*session) ||
               note.since < sessions_.dormant().find(id)->since;
    return session->traffic.has_reported && note.lost_inodes != session->traffic.lost_in_crash;
}

// A proposal that fails is repeated in the next beat.
void WriterWatch::update_notes() {
    const Records& records = leader_.records();
    std::vector<RecordChange> changes;
    for (const auto& [id, watched] : watched_) {
        const LiveSession& session = *find(id);
        if (const auto found = verdict(session);
            found && !record::DormancyVerdict::load(records, id, *found))
            changes.push_back(record::DormancyVerdict{id, *found}.save());
        const uint64_t lost = session.traffic.lost_in_crash;
        if (lost != 0 && !record::LostChanges::load(records, id, lost))
            changes.push_back(record::LostChanges{id, lost}.save());
    }
    for (const record::WriterNote& note : record::WriterNote::load_all(records)) {
        if (is_obsolete(note)) changes.push_back(note.erasure);
    }
    // Withdrawals go first, so that clients whose reports keep changing cannot pile up notes.
    std::ranges::reverse(changes);
    for (size_t i = 0; i < std::min(changes.size(), kNotesPerBeat); ++i) {
        ++proposals_;
        leader_.propose(changes[i], [this](const Status&) { --proposals_; });
    }
}

std::vector<const LiveSession*> WriterWatch::dormant_at_risk() const {
    const auto is_idle = [this](const LiveSession& session) {
        if (sessions_.orphans().processes().is_expendable(session.id)) return true;
        if (record::StopConfirmation::exists(leader_.records(), session.id)) return true;
        const auto watched = watched_.find(session.id);
        if (watched == watched_.end() || session.outage.was_writing) return false;
        // A newer session proves nothing: two hosts may have the same name and mount point.
        if (watched->second.remounted_at) return !watched->second.held_write_lease.value_or(true);
        return verdict(session) == Verdict::idle;
    };
    std::vector<const LiveSession*> found;
    for (const auto& dormant : record::DormantSession::load_all(leader_.records())) {
        const LiveSession* session = find(dormant.session);
        if (session && !is_idle(*session)) found.push_back(session);
    }
    return found;
}

std::vector<WriterFacts::Fence> WriterWatch::fences() const {
    std::vector<WriterFacts::Fence> all;
    Paths paths(leader_.state, kRowsForFencedNames);
    for (const auto& [id, watched] : watched_) {
        const LiveSession* session = find(id);
        if (!session) continue;
        // After a crash, the next client of that mount reports the fences that still stand.
        if (watched.remounted_at && *watched.remounted_at >= session->last_renewed) continue;
        const Nanos age = leader_.loop.now() - session->traffic.fenced_at;
        for (const wire::LossFenceT& sent : session->traffic.fences) {
            WriterFacts::Fence fence{.client = {id, watched.name, age, sent.count},
                                     .mount_point = watched.mount_point,
                                     .uid = sent.uid,
                                     .group = sent.group,
                                     .stops_removal = sent.stops_removal,
                                     .stops_creation = sent.stops_creation,
                                     .binds_all = sent.binds_all};
            for (const uint64_t ino : sent.inodes) {
                std::string path = all.size() < kFencesWithPaths ? paths.of(InodeId{ino}) : "";
                if (!path.empty()) fence.paths.push_back(std::move(path));
            }
            all.push_back(std::move(fence));
        }
    }
    return all;
}

WriterFacts WriterWatch::facts() const {
    WriterFacts facts;
    facts.fences = fences();
    const auto age_of = [this](const auto& saved) {
        return std::max<Nanos>(0, leader_.recorded_time() - saved.since - saved.clock_steps);
    };
    for (const auto& [id, watched] : watched_) {
        const LiveSession* session = find(id);
        if (!session) continue;
        const ClientTraffic& traffic = session->traffic;
        if (sessions_.dormant().is_asleep(id)) {
            if (const auto found = verdict(*session); found != Verdict::idle) {
                (found ? facts.dormant_writers : facts.dormant_unknown)
                    .push_back({id,
                                watched.name,
                                age_of(*sessions_.dormant().find(id)),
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
        const auto noted = record::LostChanges::load(leader_.records(), id, traffic.lost_in_crash);
        const Nanos age = noted ? age_of(*noted) : leader_.loop.now() - traffic.loss_reported_at;
        if (age < kCrashReportedFor)
            facts.crashed.push_back({id, watched.name, age, traffic.lost_in_crash});
    }
    return facts;
}

}  // namespace lumeofs::metad
