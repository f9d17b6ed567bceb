// SPDX-License-Identifier: Apache-2.0
#include "client/saved_losses.h"

#include <map>

namespace lumeofs::client {
namespace {

// The errors that the bits of SavedDataLoss::told stand for, from the lowest.
constexpr LossKind kToldBits[] = {LossKind::open_error, LossKind::sync_error, LossKind::mark};
constexpr uint8_t kAllTold = 7;

void restore_older_fields(const wire::SavedLossesT& saved, bool has_crashed, Losses* losses) {
    const LossEntry of_names{.flags = LossEntry::kOfNames};
    for (const auto& one : saved.data) {
        for (size_t bit = 0; bit < std::size(kToldBits); ++bit) {
            const uint8_t flags = kToldBits[bit] == LossKind::mark ? LossEntry::kKeepsPending : 0;
            if ((one->told >> bit & 1) == 0)
                losses->restore({kToldBits[bit], InodeId{one->ino}},
                                {flags, static_cast<Errc>(one->errc)});
        }
    }
    for (const uint64_t ino : saved.touched)
        losses->restore({LossKind::sync_error, InodeId{ino}}, of_names);
    for (const int32_t thread : saved.threads)
        losses->restore({LossKind::sync_error, {}, 0, thread}, of_names);
    if (saved.last_errc != 0 && !has_crashed)
        losses->restore({LossKind::barrier_error}, {0, static_cast<Errc>(saved.last_errc)});
    for (const uint32_t uid : saved.users_told)
        losses->restore({.kind = LossKind::barrier_told, .author = {0, uid}}, {});
}

}  // namespace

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
    wire::SavedLossesT& saved = *state->losses;
    std::map<HandleId, uint16_t> handle_errors;
    std::map<InodeId, wire::SavedDataLossT*> files;
    losses.visit([&](const LossKey& key, const LossEntry* entry) {
        save_loss_record(key, *entry, &saved);
        const auto error = static_cast<uint16_t>(entry->error);
        const bool is_sync_error = key.kind == LossKind::sync_error;
        const auto bit = std::ranges::find(kToldBits, key.kind) - std::begin(kToldBits);
        if (key.kind == LossKind::barrier_error) {
            saved.last_errc = error;
        } else if (key.kind == LossKind::barrier_told) {
            saved.users_told.push_back(key.author.uid);
        } else if (is_sync_error && key.handle != 0) {
            handle_errors[key.handle] = error;
        } else if (is_sync_error && entry->has(LossEntry::kOfNames)) {
            key.ino ? saved.touched.push_back(key.ino.value) : saved.threads.push_back(key.thread);
        } else if (bit < std::ssize(kToldBits)) {
            wire::SavedDataLossT*& file = files[key.ino];
            if (!file) (file = &wire::append(saved.data))->told = kAllTold;
            file->ino = key.ino.value;
            file->errc = error;
            file->told = static_cast<uint8_t>(file->told & ~(1 << bit));
        }
    });
    for (const auto& handle : state->handles) handle->errc = handle_errors[handle->id];
}

void restore_losses(const wire::SavedClientT& state, Losses* losses) {
    const bool has_crashed = !state.session;
    for (const auto& handle : state.handles) {
        if (handle->errc == 0) continue;
        const bool writes = (handle->flags & OpenMode::kAccess) != 0;
        const auto error = static_cast<Errc>(handle->errc);
        losses->restore({LossKind::sync_error, InodeId{handle->ino}, handle->id},
                        {writes ? LossEntry::kOfWriter : uint8_t{0}, error});
        losses->restore({LossKind::write_error, InodeId{handle->ino}, handle->id}, {0, error});
    }
    if (!state.losses) return;
    const wire::SavedLossesT& saved = *state.losses;
    restore_older_fields(saved, has_crashed, losses);
    for (const auto& one : saved.records) {
        if (one->kind == 0 || one->kind > static_cast<uint8_t>(LossKind::refusal)) continue;
        const auto kind = static_cast<LossKind>(one->kind);
        losses->restore({kind, InodeId{one->ino}, one->handle, one->thread, {one->group, one->uid}},
                        {one->flags, static_cast<Errc>(one->errc), one->number});
    }
    if (!has_crashed) return;
    for (const auto& one : saved.data) losses->restore_crash_loss(InodeId{one->ino});
    for (const uint64_t ino : saved.touched) losses->restore_crash_loss(InodeId{ino});
    losses->lose_all();
}

}  // namespace lumeofs::client
