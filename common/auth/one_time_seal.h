// SPDX-License-Identifier: Apache-2.0
// Authenticates bulk data that passes through a third party. The seal, a random Poly1305 key and
// the data's tag, must reach the receiver over an encrypted link of its own. Thread-safe.
#pragma once

#include "common/base/bytes.h"

namespace lumeofs::auth {

Bytes one_time_seal(View data);  // empty if OpenSSL lacks the algorithm
bool fits_seal(View data, View seal);

}  // namespace lumeofs::auth
