// SPDX-License-Identifier: Apache-2.0
// Upkeep: the gateway's background work. One thread reports to the leader and maintains the keys;
// another expires abandoned uploads. single-thread: main.
#pragma once

#include <thread>

#include "s3/gateway.h"
#include "s3/store/idle_uploads.h"

namespace lumeofs::s3 {

class Upkeep {
public:
    explicit Upkeep(Gateway& gateway);  // waits for the outcome of the first report

private:
    void report(bool is_stopping);
    Status expire_uploads(const std::stop_token& stop);

    Gateway& gateway_;
    std::string last_error_;
    store::IdleUploads uploads_{gateway_.options.upload_expiry};
    std::jthread expiring_, reporting_;
};

}  // namespace lumeofs::s3
