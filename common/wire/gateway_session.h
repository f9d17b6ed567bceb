// SPDX-License-Identifier: Apache-2.0
// The sessions of an S3 gateway and of the HTTP file API, which acknowledge only what is durable.
// They hold nothing that is worth keeping: the leader ends a silent one instead of letting it
// resume, and the client saves nothing in a recovery directory.
#pragma once

#include <string_view>

namespace lumeofs::wire {

// OpenSession.mount of such a session. It is stored, so a later leader knows the session too.
// That of a mount is an absolute path.
inline constexpr std::string_view kGatewayClient = "lumeofs-s3";
inline constexpr std::string_view kHttpClient = "lumeofs-http";

constexpr bool is_disposable_session(std::string_view mount) {
    return mount == kGatewayClient || mount == kHttpClient;
}

}  // namespace lumeofs::wire
