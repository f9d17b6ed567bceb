// SPDX-License-Identifier: Apache-2.0
// The mtime that a file has while a mirror's merge has replaced only a part of it. Pure.
#pragma once

#include "common/base/file_time.h"

namespace lumeofs {

inline FileTime incomplete_mtime(FileTime final_mtime) { return FileTime(final_mtime.bits() ^ 1); }

}  // namespace lumeofs
