// SPDX-License-Identifier: Apache-2.0
// Error handling for the programs of this folder, which use no code of LumeoFS.
#pragma once

#include <cstdio>
#include <cstdlib>

namespace lumeofs::commit {

// Reports errno and exits, unless the call has succeeded.
inline void require(bool succeeded, const char* action) {
    if (succeeded) return;
    std::perror(action);
    std::_Exit(1);
}

}  // namespace lumeofs::commit
