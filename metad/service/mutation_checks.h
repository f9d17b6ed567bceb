// SPDX-License-Identifier: Apache-2.0
// Checks of a client's mutation in the phase `validate`, when its inodes are blocked.
// single-thread: the metad loop.
#pragma once

#include "metad/service/leader.h"

namespace lumeofs::metad {

// A mount that has hung up or lapsed may be dead, and its programs at work again (U8). If it lives,
// it asks anew.
Status check_asker(Leader& leader, SessionId id, const wire::MutationOpUnion& op);

}  // namespace lumeofs::metad
