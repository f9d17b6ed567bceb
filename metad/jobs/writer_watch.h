// SPDX-License-Identifier: Apache-2.0
// WriterWatch: finds clients whose acknowledged changes are stuck, at risk or lost.
// It only informs operators: no lease, fence or replay depends on it.
//
// A dormant session is judged by the first row that applies:
//   its mount point has a newer session, or it held no write lease    idle: no problem
//   no leader knows its leases                                        unknown
//   its connection closed, and its last report had nothing unwritten  unknown
//   otherwise                                                         writing
//
// In format 3, later leaders learn of this from *notes*: directives `dormant` that have a word.
//   "idle", "writing"   the verdict, until the session wakes
//   "lost N"            when the loss of N inodes in a crash was first reported
// Their amount is Dormancy::kAsleepMarked, so that they make no file suspect.
// single-thread: the metad loop.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <tuple>

#include "metad/jobs/writer_facts.h"
#include "metad/service/metad_service.h"

namespace lumeofs::metad {

class WriterWatch {
public:
    explicit WriterWatch(const LeaderParts& parts)
        : leader_(parts.leader), sessions_(parts.sessions) {}

    void tick();                // every beat
    WriterFacts facts() const;  // without the incomplete files

private:
    using MountPoint = std::tuple<std::string, std::string, uint64_t>;  // host, path, credential
    struct Watched {
        std::string name;
        std::optional<Nanos> remounted_at = {};
        std::optional<bool> held_write_lease = {};  // when it fell silent
    };
    const LiveSession* find(SessionId id) const;  // also a parked one
    void follow_sessions();
    void inspect_leases();
    const DirectiveRow* note(SessionId id, std::string_view word) const;
    std::string_view verdict(const LiveSession& session) const;  // "": unknown, or not dormant
    bool is_obsolete(const DirectiveRow& row) const;
    void update_notes();

    Leader& leader_;
    const SessionService& sessions_;
    std::map<SessionId, Watched> watched_;
    std::map<MountPoint, SessionId> newest_;
    size_t proposals_ = 0;  // under way
};

}  // namespace lumeofs::metad
