// SPDX-License-Identifier: Apache-2.0
// The course of one request: parse, authenticate, route, receive the body, reply, count.
// No file is touched before the request is admitted, and of its body only a form's fields are read.
// single-thread: that of its connection, which may wait.
#pragma once

#include "http/server.h"
#include "s3/gateway.h"

namespace lumeofs::s3 {

std::optional<http::Reply> begin_exchange(Gateway& gateway, http::Visit& visit);

}  // namespace lumeofs::s3
