// SPDX-License-Identifier: Apache-2.0
// The write fence, `synceronly`. metad/namespace/ops/write_fence.cc says what it promises.
#include "metad/namespace/records/write_fence.h"
#include "common/base/words.h"
#include "metad/admin/routes.h"
#include "metad/admin/routes/tree_orders.h"

namespace lumeofs::metad {

void show_write_fence(Office& at, const ApiRequest&, const ApiDone& done) {
    const auto fence = record::WriteFence::load(at.leader.records());
    done({200,
          {{"enabled", fence.has_value()},
           {"since_at", fence ? Json(date_text(fence->since)) : Json()},
           {"refused_writes", at.leader.clients.refused_writes}}});
}

void set_write_fence(Office& at, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(const std::string enable, request.choice("enable", {"true", "false"}));
    if (enable.empty()) return done(api_error(400, "bad_request", "enable must be true or false"));
    wire::SetWriteFenceT op;
    op.enable = enable == "true";
    if (op.enable && !record::WriteFence::exists(at.leader.records()))
        at.leader.clients.refused_writes = 0;
    carry_out(at, op, [=, &at](const wire::MetaReplyT& reply) {
        reply.errc == 0 ? show_write_fence(at, request, done) : done(refusal(reply, "synceronly"));
    });
}

}  // namespace lumeofs::metad
