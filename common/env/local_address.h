// SPDX-License-Identifier: Apache-2.0
// Recognises the addresses of this host. Thread-safe.
#pragma once

#include <string>

namespace lumeofs {

// `address` is HOST:PORT. A name is compared with the host name, because resolving it could block.
bool is_local_address(const std::string& address);

}  // namespace lumeofs
