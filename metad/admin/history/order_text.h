// SPDX-License-Identifier: Apache-2.0
// Admin commands in words, for the events: "set the quota of /home (limit bytes 1G)". Pure.
#pragma once

#include "common/admin/api.h"

namespace lumeofs::metad {

// `request` has passed the router. Empty if its route has no phrase.
std::string order_text(const ApiRequest& request);

}  // namespace lumeofs::metad
