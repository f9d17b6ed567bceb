// SPDX-License-Identifier: Apache-2.0
// Checks DriverOptions, and derives the options of the driver's parts from them. PURE.
#pragma once

#include "metad/consensus/driver.h"

namespace lumeofs::consensus {

Status check_options(const DriverOptions& options);
StorageOptions storage_options(const DriverOptions& options, Prng ids);
raft::Options core_options(const DriverOptions& options);

}  // namespace lumeofs::consensus
