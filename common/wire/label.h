// SPDX-License-Identifier: Apache-2.0
// A label is an application's description of a file's contents, such as their checksum.
//
// It is stored as an extended attribute: the file's stamp, size and mtime at the time of the
// ChangeEntry that set it (little-endian u64 each), and then the application's bytes. The stamp is
// a hash of the inode number, data version, size and mtime. The label is *current* while the file
// has that stamp, so any write outdates it, and so does copying it to another file. A clone, mirror
// or rollback still has the labelled size and mtime. The stamp of a directory is 0.
#pragma once

#include <cstddef>
#include <string_view>

namespace lumeofs::wire {

inline constexpr std::string_view kLabelName = "user.lumeofs.label";
inline constexpr size_t kLabelStampBytes = 24;
inline constexpr size_t kLabelBytesMax = 60 * 1024;

}  // namespace lumeofs::wire
