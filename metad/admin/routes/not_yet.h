// SPDX-License-Identifier: Apache-2.0
// Commands that come too early: a metad is starting or late, the previous membership change is
// unfinished, or chunks are being counted. The handler marks its refusal, and AdminService calls
// it again for a limited time. So every door waits alike, and the audit log has one entry.
// single-thread: the metad loop.
#pragma once

#include "common/admin/api.h"
#include "common/env/loop.h"

namespace lumeofs::metad {

// Well below ApiRequest::patience() of an order, which must also cover the last attempt.
inline constexpr Nanos kReadyPatience = 10 * kSecond;

// Only for a refusal after which the handler may safely run again from its start.
ApiAnswer not_yet(ApiAnswer refusal, Nanos patience = kReadyPatience);

// Repeats `attempt` while it answers not_yet() and the caller still waits: an interrupted command
// must not take effect later. `done` gets the last answer, without the mark.
void repeat_until_ready(Loop& loop,
                        const std::function<void(const ApiDone&)>& attempt,
                        const ApiDone& done,
                        const std::function<bool()>& is_awaited);

}  // namespace lumeofs::metad
