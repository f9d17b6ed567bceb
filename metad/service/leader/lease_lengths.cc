// SPDX-License-Identifier: Apache-2.0
#include "metad/service/leader/lease_lengths.h"

#include <algorithm>
#include <string>
#include <string_view>

#include "common/base/planted_bug.h"
#include "metad/service/leader/leader.h"

namespace lumeofs::metad {
namespace {

constexpr std::string_view kLeaseRecord = "longest_node_lease_ns";

Nanos client_lease_beside(Nanos node_lease) { return std::max(kClientLease, node_lease); }

}  // namespace

bool LeaseLengths::is_record(const DirectiveRow& row) {
    return row.kind == Directive::setting && row.word == kLeaseRecord;
}

Nanos LeaseLengths::recorded() const {
    if (leader_.format() < 2) return own_node_lease_;
    const DirectiveRow* const row = leader_.directive(Directive::setting, {}, kLeaseRecord);
    return row == nullptr ? kNodeLease : static_cast<Nanos>(row->amount);
}

void LeaseLengths::inherit() {
    ServiceSettings& awaited = leader_.settings;
    own_node_lease_ = awaited.node_lease;
    own_client_lease_ = awaited.client_lease;
    if (recorded() <= own_node_lease_ || planted_bug("metad.leases_not_inherited")) return;
    awaited.node_lease = recorded();
    awaited.client_lease = client_lease_beside(recorded());
    inherited_until_ = leader_.since + awaited.client_lease;
}

void LeaseLengths::tick() {
    if (leader_.loop.now() <= inherited_until_) return;
    leader_.settings.node_lease = own_node_lease_;
    leader_.settings.client_lease = own_client_lease_;
    if (is_proposing_ || recorded() == own_node_lease_) return;
    is_proposing_ = true;
    leader_.direct(
        {.kind = Directive::setting,
         .word = std::string(kLeaseRecord),
         .amount = static_cast<uint64_t>(own_node_lease_)},
        [this](const Status&) { is_proposing_ = false; },
        own_node_lease_ == kNodeLease);
}

Nanos LeaseLengths::granted_to_nodes() const { return std::min(own_node_lease_, recorded()); }

Nanos LeaseLengths::granted_to_clients() const {
    return std::min(own_client_lease_, client_lease_beside(recorded()));
}

}  // namespace lumeofs::metad
