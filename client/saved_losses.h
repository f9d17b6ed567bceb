// SPDX-License-Identifier: Apache-2.0
// The records of Losses in the state that a client passes to its successor. Pure.
#pragma once

#include "client/inode/losses.h"
#include "common/wire/handover.h"

namespace lumeofs::client {

void save_loss_record(const LossKey& key, const LossEntry& entry, wire::SavedLossesT* saved);
void save_losses(const Losses& losses, wire::SavedClientT* state);
// For the state of a crashed client, which had taken pages of a mapping from the kernel.
void add_lost_pages(uint64_t ino, wire::SavedClientT* state);
// Whether a crash in this state loses changes.
bool has_exposures(const wire::SavedClientT& state);
void restore_losses(const wire::SavedClientT& state, Losses* losses);

}  // namespace lumeofs::client
