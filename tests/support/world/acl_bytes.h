// SPDX-License-Identifier: Apache-2.0
// ACLs for tests, as setfacl passes them to setxattr. Pure.
#pragma once

#include <optional>

#include "common/base/bytes.h"

namespace lumeofs::sim {

// With a `group`, which gets all rights, the middle bits of `mode` are the mask.
inline Bytes acl_bytes(uint32_t mode, std::optional<uint32_t> group = {}) {
    Bytes bytes{2, 0, 0, 0};
    const auto add = [&bytes](uint32_t tag, uint32_t bits, uint32_t id = UINT32_MAX) {
        bytes.resize(bytes.size() + 8);
        put_le(&bytes[bytes.size() - 8], uint64_t{id} << 32 | (bits & 7) << 16 | tag);
    };
    add(1, mode >> 6);
    add(4, group ? 5 : mode >> 3);
    if (group) add(8, 7, *group);
    if (group) add(16, mode >> 3);
    add(32, mode);
    return bytes;
}

}  // namespace lumeofs::sim
