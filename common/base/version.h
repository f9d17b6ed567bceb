// SPDX-License-Identifier: Apache-2.0
// The project's version. Only one file is compiled with it, so a new one only needs linking. Pure.
#pragma once

namespace lumeofs {

const char* project_version();  // as "1.2.3"

}  // namespace lumeofs
