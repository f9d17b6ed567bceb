// SPDX-License-Identifier: Apache-2.0
// THE TABLE of the formats of a cluster (common/base/release.h): the commands that each brings.
//
// A leader proposes a command only in a format that has it. A metad that meets a command which it
// does not know, or a format in which it cannot work, ends before it applies that entry: it would
// else answer from another state than the others have. Its log is whole, and a later release goes
// on from there. A new field of a command does not show here: whoever sets it asks for its Feature
// (common/base/cluster_format.h).
// Pure.
#pragma once

#include "common/base/release.h"
#include "common/wire/messages.h"

namespace lumeofs::metad {

// Members of unions and enums are only appended, so the last of each stands for all before it.
// A row with MAX is open. A released row names its members: packaging/check-release enforces that.
struct FormatRow {
    wire::CommandOp last_command;
    wire::MutationOp last_mutation;
    wire::DirectiveKind last_directive;
};

inline constexpr FormatRow kFormats[] = {
    {wire::CommandOp::ApplyAudit, wire::MutationOp::Purge, wire::DirectiveKind::keys},
    {wire::CommandOp::ApplyAudit, wire::MutationOp::MirrorStep, wire::DirectiveKind::followed},
    {wire::CommandOp::ApplyRelink,
     wire::MutationOp::MirrorStep,
     wire::DirectiveKind::snapshot_schedule},
    {wire::CommandOp::ApplyDue, wire::MutationOp::ChangeEntry, wire::DirectiveKind::host},
    {wire::CommandOp::ApplyDue, wire::MutationOp::Closed, wire::DirectiveKind::change_log},
    {wire::CommandOp::ApplyDue, wire::MutationOp::Closed, wire::DirectiveKind::change_log},
};
static_assert(std::size(kFormats) == kNewestFormat + 1 &&
                  kFormats[kNewestFormat].last_command == wire::CommandOp::MAX &&
                  kFormats[kNewestFormat].last_mutation == wire::MutationOp::MAX &&
                  kFormats[kNewestFormat].last_directive == wire::DirectiveKind::MAX,
              "a new command belongs to a format that no release has yet: see docs/UPGRADE.md");

// The first format that has it; above kNewestFormat for one that is not known. The command that
// raises the format needs none.
uint32_t needed_format(const wire::CommandOpUnion& op);
// Errc::config: a program of this release must not apply it.
Status check_known(const wire::CommandOpUnion& op, const Release& release);

}  // namespace lumeofs::metad
