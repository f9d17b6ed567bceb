// SPDX-License-Identifier: Apache-2.0
#include "metad/leader/lease_lengths.h"

#include <algorithm>

#include "metad/leader/core.h"
#include "metad/namespace/records/settings.h"

namespace lumeofs::metad {
namespace {

Nanos client_lease_beside(Nanos node_lease) { return std::max(kClientLease, node_lease); }

}  // namespace

Nanos LeaseLengths::recorded() const {
    const auto stored = record::LongestNodeLease::load(leader_.records());
    return stored ? stored->length : kNodeLease;
}

void LeaseLengths::inherit() {
    ServiceSettings& awaited = leader_.settings;
    own_node_lease_ = awaited.node_lease;
    own_client_lease_ = awaited.client_lease;
    if (recorded() <= own_node_lease_) return;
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
    const record::LongestNodeLease lease{own_node_lease_};
    leader_.propose(lease.length == kNodeLease ? lease.erase() : lease.save(),
                    [this](const Status&) { is_proposing_ = false; });
}

Nanos LeaseLengths::granted_to_nodes() const { return std::min(own_node_lease_, recorded()); }

Nanos LeaseLengths::granted_to_clients() const {
    return std::min(own_client_lease_, client_lease_beside(recorded()));
}

}  // namespace lumeofs::metad
