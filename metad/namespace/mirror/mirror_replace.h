// SPDX-License-Identifier: Apache-2.0
// The step of `mirror conflicts --apply` that gives a file the contents of a scratch file.
//
// One command checks that the file is unchanged since the common cut, and replaces its data, size
// and mtime. Only a file with more pieces than fit into a command needs further ones. Until the
// last, its mtime marks it as incomplete, and an interrupted merge may start it again.
// single-thread: the metad loop.
#pragma once

#include "common/wire/mirror.h"
#include "metad/namespace/ops/op.h"

namespace lumeofs::metad {

// The piece to continue with, or 0 when the file is complete.
Result<uint64_t> replace_contents(OpContext& ctx, const wire::MirrorOrderT& order, uint64_t common);

}  // namespace lumeofs::metad
