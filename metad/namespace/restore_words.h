// SPDX-License-Identifier: Apache-2.0
// Words of the `backup` directives that track the search for chunks after a restore.
#pragma once

namespace lumeofs::metad {

// Chunks may be missing. Its amount is the last chunk ID of the restored state.
inline constexpr const char* kUnlocated = "unlocated";
// Clients and scheduled backups wait for the first search.
inline constexpr const char* kLocating = "locating";

}  // namespace lumeofs::metad
