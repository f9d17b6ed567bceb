// SPDX-License-Identifier: Apache-2.0
// Messages of a mount's live upgrade and restart. They never leave the host, and a mount's state
// may exceed the limits of codec.h. Pure.
#pragma once

#include <memory>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/result.h"
#include "schema/handover_generated.h"

namespace lumeofs::wire {

// Raise it when a release that ignores a new field would behave wrongly. Older ones stay readable.
inline constexpr uint32_t kSavedMountVersion = 2;
// Without SavedHandle.has_pages: for a rollback to 0.4.0, which Kubernetes does with live mounts.
inline constexpr uint32_t kSavedMountWithoutPages = 1;

template <typename T>
T& append(std::vector<std::unique_ptr<T>>& tables) {
    return *tables.emplace_back(std::make_unique<T>());
}

Bytes encode_local(const SavedMountT& state);
Bytes encode_local(const GuardMessageT& message);
Result<SavedMountT> decode_saved_mount(View bytes);
Result<GuardMessageT> decode_guard_message(View bytes);

// With its size in front, so that other bytes can follow. The result lies in `builder`.
View encode_journal_record(const JournalRecordT& record, flatbuffers::FlatBufferBuilder& builder);
Result<JournalRecordT> decode_journal_record(View bytes, size_t* size);

}  // namespace lumeofs::wire
