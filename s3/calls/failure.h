// SPDX-License-Identifier: Apache-2.0
// Translates any Status, of the protocol, the store or the file system, into an S3 error. Pure.
#pragma once

#include <string>

#include "s3/protocol/error.h"

namespace lumeofs::s3 {

struct Failure {
    ErrorKind kind;
    std::string message;
};
Failure describe_failure(const Status& status);

}  // namespace lumeofs::s3
