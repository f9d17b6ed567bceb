// SPDX-License-Identifier: Apache-2.0
// A logged change that will not be applied, as a line of the report in the recovery directory
// (docs/OUTAGES.md): the verb, the quoted paths, then the details. Pure.
#pragma once

#include <string>
#include <vector>

#include "client/names/name_log.h"

namespace lumeofs::client {

struct UnappliedChange {
    std::string verb;
    std::vector<Location> paths;  // one without a name stands for the inode itself
    std::string details;
};

// Requires: the entry is not a write-back.
UnappliedChange unapplied_change(const NameLog::Entry& entry);
// In double quotes and on one line, whatever bytes it contains.
std::string quoted_bytes(std::string_view bytes);

}  // namespace lumeofs::client
