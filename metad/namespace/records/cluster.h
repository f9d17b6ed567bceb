// SPDX-License-Identifier: Apache-2.0
// The records of the cluster's format and of the generations of its key.
//
//   record         kind    word                             amount
//   Format         format                                   number
//   KeyGeneration  keys    "newest", "current" or "oldest"  generation
//   FormerMetad    keys    its host; the node is its ID     generation
// Pure.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "common/base/cluster_format.h"
#include "metad/namespace/records/records.h"

namespace lumeofs::metad::record {

// A save that would lower it fails with Errc::inval.
struct Format {
    uint64_t number = 0;

    static ClusterFormat load(const Records& records);  // format 0 if none is stored
    RecordChange save() const;
};

enum class KeyStage : uint8_t {
    newest,   // a rotation has taken this number, so no two keys ever have the same generation
    current,  // every metad has it on disk: it is used, and holders are given theirs (I25)
    oldest,   // older generations are retired
};

struct KeyGeneration {
    KeyStage stage = KeyStage::newest;
    uint16_t generation = 0;
    Nanos since = 0;

    static std::optional<KeyGeneration> load(const Records& records, KeyStage stage);
    RecordChange save() const;
};

// A host keeps its cluster.key when its metad is removed or replaced. The record is saved first, so
// the metad may still be a member.
struct FormerMetad {
    NodeId node = {};
    std::string host = {};
    uint16_t generation = 0;  // the newest that it can have

    static std::vector<FormerMetad> load_all(const Records& records);
    RecordChange save() const;
};

}  // namespace lumeofs::metad::record
