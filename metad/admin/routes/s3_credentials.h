// SPDX-License-Identifier: Apache-2.0
// The S3 credentials of a key in one generation. This comment is the format:
//
//   access key ID   LFS<key ID>G<generation>, in decimal
//   secret          the first 20 bytes of derive("s3") of the key's secret, in lower-case hex
//
// They do not reveal the key's own secret, so they cannot mount. single-thread: the metad loop.
#pragma once

#include "common/admin/json.h"
#include "common/auth/token.h"
#include "metad/service/leader.h"

namespace lumeofs::metad {

Json s3_credentials_json(const auth::Token& key);
// Before a key is created or continued. An unsigned request names only its bucket, so the valid
// public keys of one name must open the same directory.
Status check_bucket_key(Leader& leader, const wire::CredentialT& key);

}  // namespace lumeofs::metad
