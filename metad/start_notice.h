// SPDX-License-Identifier: Apache-2.0
// StartNotice: holds the port of a metad that waits to start, and tells administrators why.
//
// Every admin request gets the error `unreachable`, as from a stopped metad, with the reason in its
// message and in the key "waits_for". All other callers are refused at the hello.
// single-thread: the loop.
#pragma once

#include <memory>
#include <string>

#include "metad/server.h"

namespace lumeofs::metad {

class StartNotice {
public:
    // Both outlive this object.
    StartNotice(const MetadEnv& env, const MetadConfig& config);
    ~StartNotice();

    void show(const std::string& reason);
    void remove();  // frees the port

private:
    const MetadEnv& env_;
    const MetadConfig& config_;
    std::string reason_;
    std::unique_ptr<RpcServer> server_;
};

}  // namespace lumeofs::metad
