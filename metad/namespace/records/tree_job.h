// SPDX-License-Identifier: Apache-2.0
// The record of a tree job: `lumeofs rm -r`, `chown -R` or `clone -r`.
//
// The kind is `tree_job`, the node is the job's number, and the word is an encoded wire::TreeJob.
// Each batch updates it in the same command as the tree, without raising nodes_version. Read it
// with TreeReads::tree_jobs(), because the copy in Records may be outdated.
// Pure.
#pragma once

#include <string>

#include "common/admin/json.h"
#include "common/base/ids.h"
#include "common/wire/messages.h"

namespace lumeofs::metad::record {

// The live tree that a job changes.
struct JobTree {
    InodeId top;     // 0: a clone has not made it yet
    InodeId parent;  // 0: it need not keep a name
    std::string name;
};
JobTree tree_of(const wire::TreeJobT& job);

// Of a clone's temporary snapshot, and of its top directory until it is complete.
std::string staging_name(const wire::TreeJobT& job);
// A chown to `owner` would change nothing.
bool has_owner(const wire::SetAttrT& owner, uint32_t uid, uint32_t gid);
Json tree_job_json(const wire::TreeJobT& job);

}  // namespace lumeofs::metad::record
