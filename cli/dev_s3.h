// SPDX-License-Identifier: Apache-2.0
// The S3 gateway of a local cluster. Its buckets are the directories in the root of the mount, and
// DIR/s3.env has the credentials. Blocking; single-thread: main.
#pragma once

#include "cli/dev_layout.h"

namespace lumeofs::cli {

std::string s3_credentials_file(const std::string& dir);
DevDaemon s3_gateway_of(const std::string& dir, const DevShape& shape);
// Existing keys stay. Requires: the metads run.
Status make_s3_keys(const std::string& dir, const DevShape& shape);
std::string s3_example_command(const std::string& dir, const DevShape& shape);

}  // namespace lumeofs::cli
