// SPDX-License-Identifier: Apache-2.0
// Exports: what a session may use. Its credential says it, and so may an export rule
// for its network. Both hold: the narrower one counts.
// single-thread: the metad loop.
#pragma once

#include <string>
#include <vector>

#include "common/base/network.h"
#include "common/base/result.h"
#include "common/env/transport.h"
#include "common/wire/messages.h"
#include "metad/namespace/records/export_table.h"

namespace lumeofs::metad {

class ClusterView;
class StateMachine;

// The directory at an absolute path. Links are not followed.
Result<InodeId> directory_at(StateMachine& state, std::string_view path);
// The same from `top`, where the path may also lead through .snap/NAME.
struct ExportRoot {
    InodeId directory;
    uint64_t snapshot = 0;
};
Result<ExportRoot> export_root_at(StateMachine& state, InodeId top, std::string_view path);
struct NamedDirectory {
    InodeId directory;
    std::string path;  // where it is now
};
// The pinned directory while that exists, else the one at the rule's path. Errc::noent: neither.
Result<NamedDirectory> directory_of_rule(StateMachine& state, const ExportRule& rule);
// The group of the volume that a caller names; without a name that of his key.
Result<uint32_t> group_for(ClusterView& cluster, const Hello& caller, const std::string& volume);
std::string name_of_group(ClusterView& cluster, uint32_t group);  // for people
// Null: everything. Errc::acces: nothing. noent: the directory of its rule is not there.
// A running session keeps a pinned directory that was removed, because the trash may return it.
// For one that attaches, Errc::conflict replaces a refusal that a rename can cause and undo.
enum class SessionAge : uint8_t { running, attaching, fresh };
Result<std::unique_ptr<wire::ExportT>> export_for(StateMachine& state,
                                                  ClusterView& cluster,
                                                  const ExportRules& rules,
                                                  const Hello& caller,
                                                  const std::string& address,
                                                  SessionAge age = SessionAge::running);
bool are_same_ids(const wire::IdMap* a, const wire::IdMap* b);
bool gives_same_access(const wire::ExportT* a, const wire::ExportT* b);

}  // namespace lumeofs::metad
