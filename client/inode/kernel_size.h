// SPDX-License-Identifier: Apache-2.0
// KernelSize: the kernel's knowledge of one file's size, which this client raises when the file has
// grown without the kernel (coherence/pages.h). Pure; guarded by its inode.
#pragma once

#include <algorithm>
#include <optional>
#include <utility>

#include "client/base/types.h"

namespace lumeofs::client {

class KernelSize {
public:
    // An append was written at another offset than the kernel assumed.
    void append_displaced(uint64_t end) { displaced_end_ = end; }
    void displacement_reported() { displaced_end_ = 0; }
    // Returns the previous attributes.
    std::optional<Attr> attributes_sent(const Attr& attr) { return std::exchange(sent_, attr); }
    void size_known(uint64_t size) { largest_ = std::max(largest_, size); }
    void size_lowered(uint64_t size) { largest_ = size; }  // by a short read
    // True: it differs from the previous one.
    bool size_observed(uint64_t size) { return std::exchange(observed_, size) != size; }

    uint64_t displaced_end() const { return displaced_end_; }  // 0: the kernel knows all appends
    bool may_exceed(uint64_t size) const { return largest_ > size; }

private:
    std::optional<Attr> sent_;
    uint64_t displaced_end_ = 0;
    uint64_t observed_ = 0;
    uint64_t largest_ = 0;
};

}  // namespace lumeofs::client
