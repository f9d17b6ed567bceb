// SPDX-License-Identifier: Apache-2.0
// Bounds of the lists in one request to metad: its sender splits what is longer, metad refuses it.
// They keep a command below kMaxRowsPerCommand [40 unbounded commands]. Pure constants.
#pragma once

#include <cstdint>

namespace lumeofs {

inline constexpr uint32_t kMaxChunksPerAllocate = 16;
inline constexpr uint32_t kMaxSparesPerAllocate = 8;
inline constexpr uint32_t kMaxChunksPerClone = 256;
inline constexpr uint32_t kMaxWrittenPerCommit = 384;  // chunks that one size commit may name
inline constexpr uint32_t kMaxLoansPerSession = 512;
inline constexpr uint32_t kMaxOpsPerBatch = 128;
inline constexpr uint32_t kMaxOpensPerBatch = 64;
inline constexpr uint32_t kMaxChunksPerLoggedOp = 2;
inline constexpr uint64_t kInodesPerRange = 8'192;
inline constexpr uint32_t kMaxTouchedPerRequest = 512;
inline constexpr uint32_t kMaxClosedPerRequest = 512;
inline constexpr uint32_t kMaxTrashPerRequest = 160;
inline constexpr uint32_t kMaxLocksPerFile = 8'192;      // of one session, held and wanted
inline constexpr uint32_t kMaxGroupsPerCaller = 65'536;  // the kernel's own bound

}  // namespace lumeofs
