// SPDX-License-Identifier: Apache-2.0
// EmptyWrites: tells a chunk's last real write from the empty ones with which repairs end. Each
// replica knows only of the repairs that it took part in, so their hints are combined. Pure.
#pragma once

#include <algorithm>
#include <map>

#include "common/base/ids.h"

namespace lumeofs {

class EmptyWrites {
public:
    void add(const WriteName& empty_write, const WriteName& same_as) {
        if (same_as >= empty_write) return;
        WriteName& known = same_as_.try_emplace(empty_write, same_as).first->second;
        known = std::min(known, same_as);
    }
    WriteName last_change(WriteName last) const {
        while (same_as_.contains(last)) last = same_as_.at(last);
        return last;
    }

private:
    std::map<WriteName, WriteName> same_as_;
};

}  // namespace lumeofs
