// SPDX-License-Identifier: Apache-2.0
// The kernel fails a request for good if it must fault while it copies for a process that is being
// killed. So the memory of requests and replies is touched first. thread-safe.
#pragma once

#include "common/base/bytes.h"

namespace lumeofs::fusefs {

template <typename Byte, typename Touch>
void touch_pages(std::span<Byte> bytes, Touch touch) {
    constexpr size_t kSmallestPage = 4'096;
    volatile Byte* const first = bytes.data();
    for (size_t at = 0; at < bytes.size(); at += kSmallestPage) touch(first + at);
    if (!bytes.empty()) touch(first + bytes.size() - 1);
}

inline void map_for_reading(View bytes) {
    touch_pages(bytes, [](const volatile uint8_t* byte) { [[maybe_unused]] uint8_t seen = *byte; });
}

// The bytes are undefined afterwards.
inline void map_for_writing(MutableView bytes) {
    touch_pages(bytes, [](volatile uint8_t* byte) { *byte = 0; });
}

}  // namespace lumeofs::fusefs
