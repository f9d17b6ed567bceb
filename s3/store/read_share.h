// SPDX-License-Identifier: Apache-2.0
// ReadShare: an open file's claim to the gateway's read-ahead memory.
//
// Each connection has its own cache. Their limits add up to at most 128 MiB, and follow the numbers
// of claims. A connection without claims keeps only what the others leave.
// Blocking; thread-safe.
#pragma once

#include <memory>

#include "client/remote/remote_fs.h"

namespace lumeofs::s3::store {

class ReadShare {
public:
    explicit ReadShare(std::shared_ptr<client::RemoteFs> connection);
    ~ReadShare();
    ReadShare(const ReadShare&) = delete;
    ReadShare& operator=(const ReadShare&) = delete;

private:
    const std::shared_ptr<client::RemoteFs> connection_;
};

}  // namespace lumeofs::s3::store
