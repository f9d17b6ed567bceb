// SPDX-License-Identifier: Apache-2.0
// `mirror lost` and `mirror conflicts`: the changes of the site that was replaced, one on a line.
// With `apply` they are carried out at the site that serves, as conflicts.h has weighed them, and
// each file in conflict is laid aside there. Blocking; single-thread: main.
#pragma once

#include "mirror/line.h"

namespace lumeofs::mirror {

enum class Reunion { lost, conflicts, apply };

using Say = std::function<bool(const std::string& line)>;  // false: stop here

Status reunite(Line& line, Reunion what, const Say& say);

}  // namespace lumeofs::mirror
