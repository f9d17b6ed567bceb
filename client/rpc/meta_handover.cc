// SPDX-License-Identifier: Apache-2.0
// The part of MetaClient that passes its session to another process.
#include <algorithm>

#include "client/rpc/meta_client.h"
#include "common/wire/codec.h"
#include "common/wire/footprint.h"
#include "common/wire/handover.h"

namespace lumeofs::client {

void MetaClient::save(wire::SavedClientT* state) const {
    state->cluster_id_high = hello_.cluster_id_high;
    state->cluster_id_low = hello_.cluster_id_low;
    state->group = group_;
    for (size_t at = 0; at < metads_.size(); ++at) {
        if (metads_.link(at) != 0) state->metads.push_back(metads_.address(at));
    }
    state->session = std::make_unique<wire::SavedSessionT>();
    wire::SavedSessionT& saved = *state->session;
    saved.number = session_.number;
    saved.client_id_high = session_.client_id_high;
    saved.client_id_low = session_.client_id_low;
    saved.writer = session_.writer;
    saved.slots = slots_.sequences();
    saved.attach_number = search_.question;
    if (!exported_) return;
    wire::MetaReplyT rule;
    rule.exported = std::make_unique<wire::ExportT>(*exported_);
    saved.exported = wire::encode<wire::MetaReply>(rule);
}

void MetaClient::restore(const wire::SavedClientT& state) {
    hello_.cluster_id_high = state.cluster_id_high;
    hello_.cluster_id_low = state.cluster_id_low;
    group_ = state.group;
    if (group_ != 0) events_.on_group(group_);
    for (const std::string& address : state.metads) {
        if (std::ranges::count(first_metads_, address) == 0) first_metads_.push_back(address);
    }
    if (!state.session) return;
    const wire::SavedSessionT& saved = *state.session;
    session_.number = saved.number;
    session_.client_id_high = saved.client_id_high;
    session_.client_id_low = saved.client_id_low;
    session_.writer = saved.writer;
    slots_.restore(saved.slots);
    search_.question = saved.attach_number;
    if (auto rule = wire::decode<wire::MetaReply>(saved.exported))
        exported_ = std::move(rule->exported);
    if (!saved.has_crashed) return;
    session_.crashed_writer = saved.writer;
    session_.can_be_continued = search_.is_suspended = true;
}

void MetaClient::start_attaching() {
    if (std::exchange(search_.is_suspended, false)) search(metads_.guess());
}

void MetaClient::repeat_mutation(wire::MutationT mutation, RequestId program, MetaDone done) {
    Request request;
    request.kind = Kind::mutation;
    request.change = mutation.batch || wire::footprint_of(mutation.op).write_lease ? Change::leased
                                                                                   : Change::plain;
    request.request = program;
    request.slot = mutation.slot;
    request.tries = 1;
    request.exceeded_quota = true;  // its program tries again
    request.mutation = std::make_shared<wire::MutationT>(std::move(mutation));
    request.done = std::move(done);
    slots_.occupy(*request.slot);
    submit(std::move(request), std::nullopt);
}

void MetaClient::attach_again(uint64_t skipped) {
    session_.lease_until = 0;
    search_.question += skipped;
    search(leader_);
}

}  // namespace lumeofs::client
