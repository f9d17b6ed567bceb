// SPDX-License-Identifier: Apache-2.0
// An implicit directory exists only for the objects below it, and goes with the last one. It stays
// if a user has changed it, because the next PUT would bring it back without that change.
// Blocking; thread-safe.
#pragma once

#include "s3/store/files.h"

namespace lumeofs::s3::store {

std::string implicit_label(const Connection& fs);
// Whether its creator would get the same owner, mode, ACLs, attributes and rules again in `parent`.
// For a directory without a label, the connection's user counts as the creator.
Result<bool> is_as_created(const Connection& fs,
                           const FoundEntry& directory,
                           const client::Attr& parent);

}  // namespace lumeofs::s3::store
