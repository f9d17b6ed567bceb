// SPDX-License-Identifier: Apache-2.0
#include "chunkd/store/files/witness.h"

#include "chunkd/store/files/geometry.h"
#include "common/base/checksum.h"

namespace lumeofs::store {
namespace {

constexpr uint32_t kWitnessMagic = 0x3154574C;  // "LWT1"
constexpr uint32_t kSlots = 2;

}  // namespace

Status Witness::open() {
    LFS_ASSIGN(file_, fs_.open(path_, {.create = true, .direct = true}));
    LFS_ASSIGN(uint64_t size, file_->size());
    Buffer slot = Buffer::allocate(kBlock);
    if (size < uint64_t{kSlots} * kBlock) {
        std::memset(slot.mutable_data(), 0, kBlock);
        for (uint32_t i = 0; i < kSlots; ++i) {
            LFS_TRY(file_->write_at(uint64_t{i} * kBlock, slot.view()));
        }
        LFS_TRY(file_->sync());
        return fs_.sync_dir(parent_dir(path_));
    }
    for (uint32_t i = 0; i < kSlots; ++i) {
        LFS_ASSIGN(size_t got, file_->read_at(uint64_t{i} * kBlock, slot.mutable_view()));
        const uint8_t* at = slot.data();
        if (got < kBlock || get_le<uint32_t>(at) != kWitnessMagic) continue;
        if (checksum_seeded(slot.view().first(16), uuid_) != get_le<uint64_t>(at + 16)) continue;
        const auto number = get_le<uint64_t>(at + 8);
        if (number < synced_upto_) continue;
        synced_upto_ = number;
        next_slot_ = (i + 1) % kSlots;
    }
    return ok_status();
}

Status Witness::note(uint64_t synced_upto) {
    if (synced_upto <= synced_upto_) return ok_status();
    Buffer slot = Buffer::allocate(kBlock);
    std::memset(slot.mutable_data(), 0, kBlock);
    uint8_t* at = slot.mutable_data();
    put_le<uint32_t>(at, kWitnessMagic);
    put_le<uint64_t>(at + 8, synced_upto);
    put_le<uint64_t>(at + 16, checksum_seeded(slot.view().first(16), uuid_));
    LFS_TRY(file_->write_at(uint64_t{next_slot_} * kBlock, slot.view()));
    LFS_TRY(file_->sync());
    next_slot_ = (next_slot_ + 1) % kSlots;
    synced_upto_ = synced_upto;
    return ok_status();
}

}  // namespace lumeofs::store
