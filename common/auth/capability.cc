// SPDX-License-Identifier: Apache-2.0
#include "common/auth/capability.h"

#include <algorithm>

namespace lumeofs::auth {
namespace {

Bytes sealed_part(uint64_t chunk, const wire::CapabilityT& capability) {
    return packed(chunk,
                  capability.credential,
                  capability.writer,
                  capability.read_limit,
                  capability.write_limit,
                  capability.until_ns);
}

}  // namespace

void add_seal(Signer& sealer, NodeId node, uint64_t chunk, wire::CapabilityT* capability) {
    const Signature seal = sealer.sign(sealed_part(chunk, *capability));
    capability->seals.emplace_back(
        node.value, get_le<uint64_t>(&seal[0]), get_le<uint64_t>(&seal[8]));
}

bool has_seal(Signer& sealer, NodeId node, uint64_t chunk, const wire::CapabilityT& capability) {
    const auto seal = std::ranges::find(capability.seals, node.value, &wire::Seal::node);
    return seal != capability.seals.end() &&
           sealer.has_signed(sealed_part(chunk, capability), packed(seal->low(), seal->high()));
}

}  // namespace lumeofs::auth
