// SPDX-License-Identifier: Apache-2.0
#include "common/base/version.h"

namespace lumeofs {

const char* project_version() { return LUMEO_VERSION; }

}  // namespace lumeofs
