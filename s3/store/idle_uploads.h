// SPDX-License-Identifier: Apache-2.0
// IdleUploads: decides which multipart uploads are abandoned.
//
// The time of the last part is the cluster's, and either clock may be wrong. So an upload must also
// stay unchanged for a while by this gateway's monotonic clock. Pure.
#pragma once

#include <algorithm>
#include <map>
#include <string>
#include <utility>

#include "common/base/limits.h"

namespace lumeofs::s3::store {

class IdleUploads {
public:
    explicit IdleUploads(Nanos expiry) : expiry_(expiry) {}

    // Forgets the uploads that the last sweep did not ask about.
    void begin_sweep(Nanos now, Nanos wall) {
        earlier_ = std::exchange(seen_, {});
        now_ = now, wall_ = wall;
    }
    bool is_abandoned(const std::string& name, Nanos modified) {
        const Version version(name, modified);
        const auto known = earlier_.find(version);
        const Nanos since = seen_[version] = known == earlier_.end() ? now_ : known->second;
        const bool looks_old = modified < wall_ - expiry_;
        return now_ - since >= (looks_old ? std::min(expiry_, kDay) : std::max(expiry_, kDay));
    }

private:
    using Version = std::pair<std::string, Nanos>;

    const Nanos expiry_;
    Nanos now_ = 0, wall_ = 0;
    std::map<Version, Nanos> seen_, earlier_;  // when each was first seen
};

}  // namespace lumeofs::s3::store
