// SPDX-License-Identifier: Apache-2.0
// The record of an S3 gateway (Feature::gateway_records).
//
//   record   kind     word                      amount
//   Gateway  gateway  its host, a tab, its URL  1: it has stopped cleanly
// Pure.
#pragma once

#include <string>
#include <vector>

#include "metad/namespace/records/records.h"

namespace lumeofs::metad::record {

struct Gateway {
    std::string host = {}, url = {};  // without tabs
    bool has_stopped = false;

    bool operator==(const Gateway&) const = default;
    static std::vector<Gateway> load_all(const Records& records);
    RecordChange save() const;
    RecordChange erase() const { return save().as_erasure(); }
};

}  // namespace lumeofs::metad::record
