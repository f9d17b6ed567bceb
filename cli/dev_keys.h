// SPDX-License-Identifier: Apache-2.0
// The keys of a local cluster with `secure`. They are made as those of any other; what is there
// stays. Blocking; single-thread: main.
#pragma once

#include <optional>

#include "cli/dev_layout.h"
#include "common/auth/token.h"

namespace lumeofs::cli {

// And the administrator's. `cluster_id` is that of a cluster that has run without keys, or "".
Status make_metad_keys(const std::string& dir,
                       const DevShape& shape,
                       const std::string& cluster_id);
// Of the chunkds and the mount. Requires: the metads run.
Status make_other_keys(const std::string& dir, const DevShape& shape, Nanos patience);
std::optional<auth::Token> admin_key(const std::string& dir, const DevShape& shape);

}  // namespace lumeofs::cli
