// SPDX-License-Identifier: Apache-2.0
// The rows of the change log as plain values (docs/CHANGES.md).
// Plain values; thread-compatible.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "common/base/ids.h"
#include "common/base/limits.h"
#include "common/wire/messages.h"

namespace lumeofs::metad {

// A name as it was at the time of a change. Later it may be impossible to resolve.
struct ChangePlace {
    std::string path;                 // "/a/b/name"; "" for the root
    std::vector<InodeId> chain = {};  // the directories a and b
};

struct ChangeAuthor {
    SessionId session;  // 0: the leader
    std::optional<uint32_t> uid = {};
    uint64_t credential = 0;
    std::string host = {};
    bool operator==(const ChangeAuthor&) const = default;
};

// The fields are those of ChangeRecord in schema/meta.fbs. A stored gap with an inode stands only
// for the subtree at `place`. Its path may end above its chain. Readers get it without these.
struct ChangeRow {
    uint64_t number = 0;
    Nanos time = 0;
    wire::ChangeKind kind = wire::ChangeKind::gap;
    InodeId ino = {};
    uint32_t type = 0;
    std::optional<ChangePlace> place = {};
    std::optional<ChangePlace> old_place = {};
    InodeId replaced = {};  // format 5: also `ino` itself, of a removal whose name is added next
    uint32_t replaced_type = 0;
    bool is_exchange = false;
    ChangeAuthor author = {};
    // Format 5: one of the consecutive records that stand for one change of a file with several
    // names. It is stored in the column of is_exchange, above the lowest bit.
    bool is_linked = false;
};

// The counters of the log. Numbers begin at 2, so that no cursor is 0.
struct ChangeLogHead {
    bool has_tables = false;  // the log has been on at some time
    uint64_t last = 1;        // the last number that was given
    uint64_t dropped = 1;     // a cursor below this number has missed records
    uint64_t restored = 0;    // the gap with which this generation began
    uint64_t bytes = 0;       // an estimate, with the index
    Nanos newest_time = 0;
    Nanos dropped_time = 0;     // of the last record that was dropped
    Nanos early_time = 0;       // the same before its time, since the last setting; 0: none
    bool lacked_space = false;  // the cause of that was a full disk, and not the bound
};

}  // namespace lumeofs::metad
