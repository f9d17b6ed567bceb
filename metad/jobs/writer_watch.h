// SPDX-License-Identifier: Apache-2.0
// WriterWatch: finds clients whose acknowledged changes are stuck, at risk or lost.
// It only informs operators and `key retire`: no lease, fence or replay depends on it.
//
// A dormant session is judged by the first row that applies:
//   its process has exited, or it has confirmed a `cluster stop`      idle: no problem
//   its mount point has a newer session, or it held no write lease    idle
//   no leader knows its leases                                        unknown
//   its connection closed, and its last report had nothing unwritten  unknown
//   otherwise                                                         writing
//
// Later leaders learn of this from two records, the *notes*:
//   DormancyVerdict   the verdict, until the session wakes
//   LostChanges       when the loss of inodes in a crash was first reported
// single-thread: the metad loop.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <tuple>

#include "metad/jobs/base/job.h"
#include "metad/jobs/writer_facts.h"
#include "metad/namespace/records/sessions.h"

namespace lumeofs::metad {

class WriterWatch final : public Job {
public:
    explicit WriterWatch(const JobContext& context)
        : leader_(context.parts.leader), sessions_(context.parts.sessions) {}

    void tick() override;
    WriterFacts facts() const;  // without the incomplete files
    // The dormant sessions, also parked ones, that are not known to have written everything.
    std::vector<const LiveSession*> dormant_at_risk() const;

private:
    using Verdict = record::DormancyVerdict::Verdict;
    using MountPoint = std::tuple<std::string, std::string, uint64_t>;  // host, path, credential
    struct Watched {
        std::string name;
        std::string mount_point;  // as a shell word
        std::optional<Nanos> remounted_at = {};
        std::optional<bool> held_write_lease = {};  // when it fell silent
    };
    const LiveSession* find(SessionId id) const;  // also a parked one
    void follow_sessions();
    void inspect_leases();
    std::optional<Verdict> verdict(const LiveSession& session) const;  // none: unknown, or awake
    bool is_obsolete(const record::WriterNote& note) const;
    void update_notes();
    std::vector<WriterFacts::Fence> fences() const;

    Leader& leader_;
    const SessionService& sessions_;
    std::map<SessionId, Watched> watched_;
    std::map<MountPoint, SessionId> newest_;
    size_t proposals_ = 0;  // under way
};

}  // namespace lumeofs::metad
