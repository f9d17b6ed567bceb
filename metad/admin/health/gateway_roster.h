// SPDX-License-Identifier: Apache-2.0
// GatewayRoster: the S3 gateways that report to this leader, for `lumeofs status`.
// It is not stored: a new leader learns of each gateway by its next report.
// single-thread: the metad loop.
#pragma once

#include <map>
#include <string>

#include "common/admin/json.h"
#include "common/base/limits.h"

namespace lumeofs::metad {

class GatewayRoster {
public:
    void note(const Json& report, Nanos now);  // the arguments of POST /login/gateway
    Json list(Nanos now) const;

private:
    struct Heard {
        std::string release;
        Nanos at = 0;
    };
    std::map<std::pair<std::string, std::string>, Heard> by_host_and_url_;
};

}  // namespace lumeofs::metad
