// SPDX-License-Identifier: Apache-2.0
// The one function of release.h that differs from release to release. It is compiled alone, so
// that a linker leaves it out where another one is given.
// thread-safe.
#include "common/base/release.h"
#include "common/base/version.h"

namespace lumeofs {

const Release& own_release() {
    // Builds of one version can differ in their formats, and VERSIONS_MIXED compares names.
    static const Release release{
        std::string(project_version()) + "+f" + std::to_string(kNewestFormat),
        kOldestFormat,
        kNewestFormat};
    return release;
}

}  // namespace lumeofs
