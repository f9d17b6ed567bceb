// SPDX-License-Identifier: Apache-2.0
// Credentials and the audit. The leader decides what a row says; here it is only kept from
// overwriting a change that it has not seen.
#include "common/wire/codec.h"
#include "metad/namespace/apply/replies.h"
#include "metad/namespace/ops/op.h"

namespace lumeofs::metad {

Reply save_credentials(OpContext& ctx, const wire::ApplyCredentialsT& op) {
    if (op.rows.size() + op.forgotten.size() > kMaxRowsPerCommand) return reply_error(Errc::toobig);
    const Credentials& all = ctx.t.credentials.all();
    std::vector<wire::CredentialT> rows;
    for (const auto& encoded : op.rows) {
        auto row = wire::decode<wire::Credential>(encoded->bytes);
        if (!row || row->id == 0) return reply_error(Errc::inval);
        const auto old = all.find(row->id);
        if (row->version != (old == all.end() ? 0 : old->second.version) + 1)
            return reply_error(Errc::conflict);
        rows.push_back(std::move(*row));
    }
    for (size_t i = 0; i < rows.size(); ++i) {
        if (rows[i].node != 0) ctx.t.state.nodes_version = ctx.index;  // its tickets change
        ctx.t.credentials.save(std::move(rows[i]), op.rows[i]->bytes);
    }
    for (const uint64_t id : op.forgotten) ctx.t.credentials.remove(id);
    return Reply();
}

Reply audit(OpContext& ctx, const wire::ApplyAuditT& op) {
    if (op.number != 0) {
        ctx.t.audit.set_result(op.number, op.result);
        return Reply();
    }
    return reply_changes(
        ctx.t.audit.append({0, ctx.index, ctx.now_ns, op.who, op.address, op.what, op.result}));
}

}  // namespace lumeofs::metad
