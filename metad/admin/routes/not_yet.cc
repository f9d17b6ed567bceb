// SPDX-License-Identifier: Apache-2.0
#include "metad/admin/routes/not_yet.h"

#include "metad/jobs/base/polling.h"

namespace lumeofs::metad {
namespace {

constexpr const char* kPatienceKey = "not_yet_patience_ns";

void repeat_since(Loop& loop,
                  Nanos began,
                  const std::function<void(const ApiDone&)>& attempt,
                  const ApiDone& done,
                  const std::function<bool()>& is_awaited) {
    attempt([=, &loop](const ApiAnswer& answer) {
        const Json patience = answer.json[kPatienceKey];
        if (patience.is_null()) return done(answer);
        const ApiAnswer refusal{answer.status, {{"error", answer.json["error"]}}};
        if (loop.now() - began >= static_cast<Nanos>(patience.number())) return done(refusal);
        loop.after(kLookAgain, [=, &loop] {
            if (is_awaited && !is_awaited()) return done(refusal);
            repeat_since(loop, began, attempt, done, is_awaited);
        });
    });
}

}  // namespace

ApiAnswer not_yet(ApiAnswer refusal, Nanos patience) {
    refusal.json.set(kPatienceKey, patience);
    return refusal;
}

void repeat_until_ready(Loop& loop,
                        const std::function<void(const ApiDone&)>& attempt,
                        const ApiDone& done,
                        const std::function<bool()>& is_awaited) {
    repeat_since(loop, loop.now(), attempt, done, is_awaited);
}

}  // namespace lumeofs::metad
