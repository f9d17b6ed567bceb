// SPDX-License-Identifier: Apache-2.0
// The callback that answers a session request, and its error replies.
// single-thread: the metad loop.
#pragma once

#include <functional>
#include <string_view>

#include "common/base/result.h"
#include "common/wire/messages.h"

namespace lumeofs::metad {

using SessionAnswer = std::function<void(const wire::MetaReplyT&)>;

inline wire::MetaReplyT session_error(Errc code, std::string_view text) {
    wire::MetaReplyT reply;
    reply.errc = static_cast<uint16_t>(code);
    reply.text = text;
    return reply;
}

// These requests name inodes and not paths, so Errc::noent becomes Errc::stale.
inline wire::MetaReplyT session_error(const Status& status) {
    return session_error(status.code() == Errc::noent ? Errc::stale : status.code(), status.text());
}

}  // namespace lumeofs::metad
