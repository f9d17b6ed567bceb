// SPDX-License-Identifier: Apache-2.0
// IdMap: who the users and groups of a client are in the cluster.
//
// The ids from `first` to `last` become those from `to` on. All others are squashed: they become
// `other_uid` and `other_gid`. With `hides` the client sees owners outside its range as these, too.
// A client squashes its callers itself, since it answers changes from memory; only metad shifts.
// Pure.
#pragma once

#include "common/wire/messages.h"

namespace lumeofs::wire {

inline constexpr uint32_t kNobodyId = 65'534;

inline IdMap squashing_root() { return {1, UINT32_MAX, 1, kNobodyId, kNobodyId, false}; }
inline IdMap squashing_all(uint32_t uid, uint32_t gid) { return {1, 0, 1, uid, gid, false}; }
inline IdMap shifting(uint32_t first, uint32_t last, uint32_t to) {
    return {first, last, to, kNobodyId, kNobodyId, true};
}

inline bool is_mapped(const IdMap& map, uint32_t id) {
    return id >= map.first() && id <= map.last();
}
inline uint32_t squashed(const IdMap& map, bool is_group) {
    return is_group ? map.other_gid() : map.other_uid();
}
inline uint32_t in_cluster(const IdMap& map, uint32_t id, bool is_group) {
    return is_mapped(map, id) ? id - map.first() + map.to() : squashed(map, is_group);
}
inline uint32_t at_client(const IdMap& map, uint32_t id, bool is_group) {
    const uint32_t own = id - map.to() + map.first();
    return !map.hides() ? id : is_mapped(map, own) ? own : squashed(map, is_group);
}
// Root on that client can take this id of the cluster.
inline bool may_be(const IdMap& map, uint32_t id, bool is_group) {
    return is_mapped(map, id - map.to() + map.first()) || id == squashed(map, is_group);
}

}  // namespace lumeofs::wire
