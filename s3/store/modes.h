// SPDX-License-Identifier: Apache-2.0
// The modes of new files, so that a new version, a copy or a part gives other users no more rights
// than they had. All results are before the umask. Blocking; thread-safe.
#pragma once

#include "s3/store/files.h"

namespace lumeofs::s3::store {

inline constexpr uint32_t kGatewayUmask = 022;

// Nothing if the directory has none.
Result<std::optional<Bytes>> default_acl_of(const Connection& fs, const client::Attr& directory);
uint32_t group_in(const Connection& fs, const client::Attr& directory);  // of a new file
// For a new file in `parent` that takes the place of `old`.
Result<uint32_t> mode_like(const Connection& fs,
                           const client::Attr& old,
                           const client::Attr& parent);
// Whether `directory` admits the same readers as a new directory in `bucket` would.
Result<bool> is_as_open_as_new(const Connection& fs,
                               const client::Attr& directory,
                               const client::Attr& bucket);

}  // namespace lumeofs::s3::store
