// SPDX-License-Identifier: Apache-2.0
// How heartbeats name the lost chunks of a primary. A long list is sent page by page, and then
// from its start again.
#pragma once

#include <initializer_list>
#include <set>
#include <vector>

#include "common/base/ids.h"
#include "common/wire/messages.h"

namespace lumeofs::wire {

inline constexpr size_t kLostPerBeat = 4'096;

// Names the page of the disjoint `lists` that follows `after`: the previous page's `lost_through`.
void fill_lost_page(std::initializer_list<const std::set<ChunkId>*> lists,
                    uint64_t after,
                    HeartbeatT* beat);
// Replaces the range that the page covers in `known`, which is ascending.
void merge_lost_page(const HeartbeatT& beat, std::vector<uint64_t>* known);
// False: a chunk that the heartbeat does not name may be lost too.
bool names_all_lost(const HeartbeatT& beat);

}  // namespace lumeofs::wire
