// SPDX-License-Identifier: Apache-2.0
// The files in the directory of a local cluster. The directory may be one that the user also has
// other files in, so only what `dev up` has made is protected or deleted.
// Blocking; single-thread: main.
#pragma once

#include "cli/dev_layout.h"

namespace lumeofs::cli {

// Creates the configurations and data directories that are missing.
Status write_dev_files(const std::string& dir, const DevShape& shape);
// Closes the cluster's files to other users, and the directory too unless it has another use.
Status make_dev_files_private(const std::string& dir, const DevShape& shape);
void remove_dev_files(const std::string& dir, const DevShape& shape);

// The `auth` section decides for a daemon; a cluster of an earlier release has none.
bool has_auth_section(const DevDaemon& daemon);

}  // namespace lumeofs::cli
