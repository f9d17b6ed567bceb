// SPDX-License-Identifier: Apache-2.0
// The audit of a cluster with keys: who has given which order, and what came of it.
//
// An order is in the replicated log before its own commands are. So no order is carried out
// unrecorded, though its result may stay unknown. Each metad copies the rows to its audit.log.
// That has the same lines on all, and keeps them when the table does not any more.
// single-thread: the metad loop.
#pragma once

#include "common/admin/router.h"
#include "common/env/file_system.h"
#include "metad/service/leader.h"

namespace lumeofs::metad {

Router::Noted begin_audit(Leader& leader, const ApiRequest& request, const std::string& what);

class AuditFile {
public:
    AuditFile(FileSystem& fs, std::string path) : fs_(fs), path_(std::move(path)) {}

    // Appends what is new. An order without a result holds the later ones up for a minute.
    Status follow(ClusterReads& state, Nanos now);

private:
    Result<uint64_t> last_in_file();

    FileSystem& fs_;
    const std::string path_;
    std::optional<uint64_t> last_;  // number
};

}  // namespace lumeofs::metad
