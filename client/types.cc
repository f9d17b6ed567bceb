// SPDX-License-Identifier: Apache-2.0
#include "client/types.h"

#include <algorithm>
#include <cstring>

namespace lumeofs::client {

void ReadData::join() {
    if (parts.size() < 2) return;
    Buffer all = Buffer::allocate(size);
    uint8_t* to = all.mutable_data();
    for (const Buffer& part : parts) {
        std::memcpy(to, part.data(), part.size());
        to += part.size();
    }
    parts.assign(1, std::move(all));
}

std::vector<DataRange> all_but(std::vector<DataRange> taken, DataRange whole) {
    std::ranges::sort(taken, {}, &DataRange::offset);
    taken.push_back({whole.end(), 0});
    std::vector<DataRange> rest;
    uint64_t from = whole.offset;
    for (const DataRange& one : taken) {
        if (from < one.offset) rest.push_back({from, one.offset - from});
        from = std::max(from, one.end());
    }
    return rest;
}

}  // namespace lumeofs::client
