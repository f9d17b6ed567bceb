// SPDX-License-Identifier: Apache-2.0
// MountCalls: system calls on a mount, with a time limit. A `hard` mount blocks them for a whole
// outage, so each runs on a thread that may outlast its caller. A mount has one call of each kind
// at a time, which bounds the threads. Errc::timeout: the call continues. Thread-safe.
#pragma once

#include <sys/statvfs.h>

#include <condition_variable>
#include <functional>
#include <map>
#include <mutex>
#include <thread>

#include "common/admin/json.h"
#include "csi/rpc/server.h"

namespace lumeofs::csi {

class MountCalls {
public:
    Result<Json> figures(const std::string& path, const Call& call);  // needs no cluster
    Result<struct statvfs> space(const std::string& path, const Call& call);
    Status sync(const std::string& path, const Call& call);
    Status set_group(const std::string& path, gid_t group, const Call& call);

private:
    struct Worker {
        std::shared_ptr<std::optional<Status>> result;
        std::jthread thread;
    };

    Status run(const std::string& name, const Call& call, std::function<Status()> work);

    std::mutex mutex_;
    std::condition_variable finished_;
    std::map<std::string, Worker> workers_;
};

// A call that ends after `patience`, and early enough for its error to reach the caller of `call`.
Call part_of(const Call& call, Nanos patience = INT64_MAX);

}  // namespace lumeofs::csi
