// SPDX-License-Identifier: Apache-2.0
// The records of the progress of a restore, in the order of their use. G is the generation.
//
//   record            kind      word          amount
//   OutdatedMetadata  outdated                generation
//   Adoption          adoption                generation
//   RestorePoint      backup    "restored"    time
//   UnlocatedChunks   backup    "unlocated"   last_restored
//   FirstSearch       backup    "locating"
//   NewerFileCount    backup    "newer G"     files
//   RestoreReviewed   backup    "reviewed G"
//   UnknownFreed      backup    "freed G"
// Pure.
#pragma once

#include <optional>

#include "metad/namespace/records/records.h"

namespace lumeofs::metad::record {

// A chunkd has obeyed newer metadata than this.
struct OutdatedMetadata {
    uint64_t generation = 0;  // the newest that chunkds know

    static std::optional<OutdatedMetadata> load(const Records& records);
    static bool exists(const Records& records) { return load(records).has_value(); }
    RecordChange save() const;
    RecordChange erase() const { return save().as_erasure(); }
};

// The metadata is being adopted as it is.
struct Adoption {
    uint64_t generation = 0;  // that begins

    static std::optional<Adoption> load(const Records& records);
    static bool exists(const Records& records) { return load(records).has_value(); }
    RecordChange save() const;
    RecordChange erase() const { return save().as_erasure(); }
};

// The time to which the last restore brought the metadata back.
struct RestorePoint {
    Nanos time = 0;

    static std::optional<RestorePoint> load(const Records& records);
    RecordChange save() const;
};

// Chunks may be missing from the nodes that the restored metadata names.
struct UnlocatedChunks {
    ChunkId last_restored = {};  // the last chunk ID of the restored state

    static std::optional<UnlocatedChunks> load(const Records& records);
    static bool exists(const Records& records) { return load(records).has_value(); }
    RecordChange save() const;
    RecordChange erase() const { return save().as_erasure(); }
};

// Clients and scheduled backups wait for the first search for those chunks.
struct FirstSearch {
    static bool exists(const Records& records);
    static RecordChange save();
    static RecordChange erase() { return save().as_erasure(); }
};

// The number of files with newer data, including those beyond the last page (file_page.h).
struct NewerFileCount {
    uint64_t generation = 0;
    uint64_t files = 0;

    static std::optional<NewerFileCount> load(const Records& records, uint64_t generation);
    RecordChange save() const;
};

// No file has newer data, or an administrator has accepted those that do.
struct RestoreReviewed {
    uint64_t generation = 0;

    static bool exists(const Records& records, uint64_t generation);
    RecordChange save() const;
};

// No unknown replica is left, so later leaders need not ask the chunkds for lists.
struct UnknownFreed {
    uint64_t generation = 0;

    static bool exists(const Records& records, uint64_t generation);
    RecordChange save() const;
};

}  // namespace lumeofs::metad::record
