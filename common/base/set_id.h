// SPDX-License-Identifier: Apache-2.0
// The rule of Linux for the set-id bits of a file that is written, cut or given away by somebody
// without CAP_FSETID. Pure.
#pragma once

#include <sys/stat.h>

#include <cstdint>

namespace lumeofs {

// Setgid without group execute gives nobody a right: a member of the file's group leaves it.
constexpr uint32_t without_set_id(uint32_t mode, bool member) {
    const bool keeps_group = member && (mode & S_IXGRP) == 0;
    return mode & ~static_cast<uint32_t>(keeps_group ? S_ISUID : S_ISUID | S_ISGID);
}

}  // namespace lumeofs
