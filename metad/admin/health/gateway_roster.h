// SPDX-License-Identifier: Apache-2.0
// GatewayRoster: the S3 gateways that have reported to this leader or are recorded.
//
// A recorded gateway stays until an administrator removes it, so every later leader misses a dead
// one. Without a record, it is forgotten when it stops, after an hour, or with the leadership.
// single-thread: the metad loop.
#pragma once

#include <map>
#include <string>

#include "common/admin/json.h"
#include "metad/admin/health/gateway_facts.h"
#include "metad/service/leader.h"

namespace lumeofs::metad {

class GatewayRoster {
public:
    explicit GatewayRoster(Leader& leader) : leader_(leader) {}

    void note(const Json& report);  // the arguments of POST /login/gateway
    void remove(const GatewayFacts& gateway, const std::function<void(Status)>& done);
    std::vector<GatewayFacts> facts() const;
    std::vector<Json> list() const;

private:
    using Name = std::pair<std::string, std::string>;  // host and URL
    struct Heard {
        GatewayFacts facts;
        Nanos at = 0;
    };

    Leader& leader_;
    std::map<Name, Heard> heard_;
};

}  // namespace lumeofs::metad
