// SPDX-License-Identifier: Apache-2.0
// The release before this one, as far as its name and its formats go. A linker that is given this
// file has no need of common/base/own_release.cc.
// thread-safe.
#include "common/base/release.h"

namespace lumeofs {

const Release& own_release() {
    static const Release release{"previous", kOldestFormat, kNewestFormat - 1};
    return release;
}

}  // namespace lumeofs
