// SPDX-License-Identifier: Apache-2.0
// The records about sessions that went silent or lost changes.
//
//   record             kind      node     word                 amount
//   DormantSession     dormant   session                       phase
//   DormancyVerdict    dormant   session  "idle" or "writing"  asleep_marked
//   LostChanges        dormant   session  "lost N"             asleep_marked
//   RecoveryDirectory  recovery  parent   name
//
// The two notes have the amount `asleep_marked`, so that they make no file suspect.
// Pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "metad/namespace/records/records.h"

namespace lumeofs::metad::record {

// A session that is awake has no record.
struct DormantSession {
    enum class Phase : uint8_t {
        awake = 0,
        asleep = 1,
        waking = 2,
        asleep_marked = 3,  // the leader knew its files, and has marked them
    };

    SessionId session = {};
    Phase phase = Phase::awake;
    Nanos since = 0;
    Nanos clock_steps = 0;  // their sum since then (retention_clock.h)

    bool is_asleep() const { return phase == Phase::asleep || phase == Phase::asleep_marked; }
    static std::optional<DormantSession> load(const Records& records, SessionId session);
    static std::vector<DormantSession> load_all(const Records& records);
    RecordChange save() const;  // Phase::awake erases the record
};

// Whether a dormant session may have unwritten changes. The verdict is part of the key.
struct DormancyVerdict {
    enum class Verdict : uint8_t { idle, writing };

    SessionId session = {};
    Verdict verdict = Verdict::idle;
    Nanos since = 0;

    static std::optional<DormancyVerdict> load(const Records& records,
                                               SessionId session,
                                               Verdict verdict);
    RecordChange save() const;
};

// A client has reported that a crash lost changes of so many inodes. The count is part of the key.
struct LostChanges {
    SessionId session = {};
    uint64_t inodes = 0;
    Nanos since = 0;
    Nanos clock_steps = 0;  // as in DormantSession

    static std::optional<LostChanges> load(const Records& records,
                                           SessionId session,
                                           uint64_t inodes);
    RecordChange save() const;
};

// A stored note of either type. One that this release cannot read has neither value.
struct WriterNote {
    SessionId session;
    std::optional<DormancyVerdict::Verdict> verdict;
    std::optional<uint64_t> lost_inodes;  // never 0
    Nanos since;
    RecordChange erasure;

    static std::vector<WriterNote> load_all(const Records& records);
};

// An entry in the register of recovery directories (common/wire/recovery.h).
struct RecoveryDirectory {
    InodeId parent = {};
    std::string name = {};

    static bool exists(const Records& records, InodeId parent, std::string_view name);
    static std::vector<RecoveryDirectory> load_all(const Records& records);
    RecordChange save() const;
    RecordChange erase() const { return save().as_erasure(); }
};

}  // namespace lumeofs::metad::record
