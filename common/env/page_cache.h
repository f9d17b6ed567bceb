// SPDX-License-Identifier: Apache-2.0
// The kernel's page cache, for programs that verify what a disk holds. Thread-safe.
#pragma once

#include <string>

namespace lumeofs {

// The next read of the file comes from its disk, except for pages that are dirty or mapped.
// An error is left to that read.
void drop_page_cache(const std::string& path);

}  // namespace lumeofs
