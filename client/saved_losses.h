// SPDX-License-Identifier: Apache-2.0
// The records of Losses in the state that a client passes to its successor. Pure.
//
// A release that knows no records finds the errors in the older fields, which are also read here.
#pragma once

#include "client/inode/losses.h"
#include "common/wire/handover.h"

namespace lumeofs::client {

void save_loss_record(const LossKey& key, const LossEntry& entry, wire::SavedLossesT* saved);
// Requires: the handles are in `state`.
void save_losses(const Losses& losses, wire::SavedClientT* state);
void restore_losses(const wire::SavedClientT& state, Losses* losses);

}  // namespace lumeofs::client
