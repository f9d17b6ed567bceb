// SPDX-License-Identifier: Apache-2.0
// Checks of a client's mutation in the phase `validate`, when its inodes are blocked.
// single-thread: the metad loop.
#pragma once

#include <optional>

#include "metad/service/leader.h"
#include "metad/service/namespace_mutation.h"

namespace lumeofs::metad {

// A mount that has hung up or lapsed may be dead, and its programs at work again (U8). If it lives,
// it asks anew.
Status check_asker(Leader& leader, SessionId id, const wire::MutationOpUnion& op);

// Metads without Feature::loss_marks would ignore a mark, but raise the file's version. So in their
// format the leader checks the version, and answers a mark that comes alone. Nothing: go on.
std::optional<MutationReply> answer_early_mark(Leader& leader, const wire::MutationT& mutation);

}  // namespace lumeofs::metad
