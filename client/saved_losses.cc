// SPDX-License-Identifier: Apache-2.0
#include "client/saved_losses.h"

#include <algorithm>

namespace lumeofs::client {

void save_loss_record(const LossKey& key, const LossEntry& entry, wire::SavedLossesT* saved) {
    wire::SavedLossRecordT& record = wire::append(saved->records);
    record.kind = static_cast<uint8_t>(key.kind);
    record.ino = key.ino.value;
    record.handle = key.handle;
    record.thread = key.thread;
    record.group = key.author.group;
    record.uid = key.author.uid;
    record.flags = entry.flags;
    record.errc = static_cast<uint16_t>(entry.error);
    record.number = entry.number;
}

void save_losses(const Losses& losses, wire::SavedClientT* state) {
    state->losses = std::make_unique<wire::SavedLossesT>();
    losses.visit([&](const LossKey& key, const LossEntry* entry) {
        save_loss_record(key, *entry, state->losses.get());
    });
}

// The next open fails too, because the mapping may have outlived the program's descriptors.
// An exposure with a read-write handle fences nobody.
void add_lost_pages(uint64_t ino, wire::SavedClientT* state) {
    for (const auto& handle : state->handles) {
        if (handle->ino == ino) handle->lost = handle->has_stores = true;
    }
    constexpr HandleId kOfMapping = UINT64_MAX;
    wire::SavedLossesT* saved = state->losses.get();
    save_loss_record({LossKind::data, InodeId{ino}, kOfMapping}, {}, saved);
    save_loss_record({LossKind::open_error, InodeId{ino}}, {}, saved);
    save_loss_record({LossKind::mark, InodeId{ino}}, {LossEntry::kKeepsPending}, saved);
}

bool has_exposures(const wire::SavedClientT& state) {
    return std::ranges::any_of(state.losses->records, [](const auto& one) {
        return is_exposure(static_cast<LossKind>(one->kind));
    });
}

void restore_losses(const wire::SavedClientT& state, Losses* losses) {
    if (!state.losses) return;
    for (const auto& one : state.losses->records) {
        if (one->kind == 0 || one->kind > static_cast<uint8_t>(LossKind::barrier_told)) continue;
        const auto kind = static_cast<LossKind>(one->kind);
        losses->restore({kind, InodeId{one->ino}, one->handle, one->thread, {one->group, one->uid}},
                        {one->flags, static_cast<Errc>(one->errc), one->number});
    }
    // The client has crashed, and has left no journal.
    if (!state.session) losses->inherit_exposures([](LossKind, InodeId) { return std::nullopt; });
}

}  // namespace lumeofs::client
