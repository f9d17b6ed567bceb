// SPDX-License-Identifier: Apache-2.0
// The file of a database that cannot be used any more, and its place.
//
// The log is replayed into an empty one, or the leader sends one. The damaged one is kept as
// PATH.damaged (with its -wal and -copied), to be looked into and because it is all that is left if
// every metad finds its own damaged. There is one such copy: the next takes its place. It is
// removed only where there is a good state: when the leader sends one and the disk has no room for
// it, and when the disk of a metad that has one counts as full. A metad that votes alone puts it
// back.
// single-thread: the metad loop.
#pragma once

#include <string>

#include "common/env/file_system.h"

namespace lumeofs::metad {

Status set_state_aside(FileSystem& fs, const std::string& path);
// In the place of what is there now. Fine if there is none.
Status put_damaged_state_back(FileSystem& fs, const std::string& path);
Status remove_damaged_state(FileSystem& fs, const std::string& path);  // fine if there is none

}  // namespace lumeofs::metad
