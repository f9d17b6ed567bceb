// SPDX-License-Identifier: Apache-2.0
// ClusterWatch: while it lives, says on standard error when the cluster is not accepting writes.
// The client library waits silently for that to end. A command that ends within two seconds sends
// no request. Owns a thread.
#pragma once

#include <thread>

#include "cli/call.h"
#include "cli/format.h"

namespace lumeofs::cli {

class ClusterWatch {
public:
    explicit ClusterWatch(Call& call);

private:
    std::jthread thread_;
};

}  // namespace lumeofs::cli
