// SPDX-License-Identifier: Apache-2.0
// Session: the cluster connection of one access key. Blocking; thread-safe once connected.
#pragma once

#include <memory>
#include <string>

#include "client/remote/remote_fs.h"
#include "common/wire/gateway_session.h"

namespace lumeofs::s3::store {

struct Session : client::RemoteFs {
    Session(const std::optional<auth::Token>& key, std::string bucket)
        : RemoteFs(key), only_bucket(std::move(bucket)) {}

    Status start(client::ClientOptions options) {
        options.mount_path = wire::kGatewayClient;
        return connect(std::move(options));
    }

    // The root is the bucket of this name. "": the buckets are the directories in the root.
    const std::string only_bucket;
};

using Connection = std::shared_ptr<Session>;

}  // namespace lumeofs::s3::store
