// SPDX-License-Identifier: Apache-2.0
// Operation: one request of the kernel, as `lumeofs top` and `lumeofs oplog` see it. Plain value.
#pragma once

#include <memory>
#include <optional>

#include "common/admin/json.h"
#include "common/base/bytes.h"
#include "common/base/limits.h"
#include "fuse/callers/process_facts.h"

namespace lumeofs::fusefs {

struct Operation {
    const char* kind = "";
    uint32_t uid = 0;  // kUnknownUid if the kernel does not name it
    pid_t thread = 0;
    uint64_t inode = 0;
    uint64_t other_inode = 0;  // the second one of the request, or the one that it found or made
    std::string name = {}, new_name = {};
    std::optional<uint64_t> offset = {}, length = {};
    uint64_t bytes_read = 0, bytes_written = 0;
    int error = 0;
    Nanos began = 0, ended = 0;                                 // loop time
    std::shared_ptr<std::optional<ProcessFacts>> process = {};  // empty until /proc has been read

    // Takes the names and the range from the bytes of a FUSE request.
    void read_arguments(View request);
    ProcessFacts caller() const;  // as far as it is known
    Json json(Nanos wall_offset) const;
};

}  // namespace lumeofs::fusefs
