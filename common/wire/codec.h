// SPDX-License-Identifier: Apache-2.0
// Encoding and checked decoding of the FlatBuffers messages, through the generated object API: the
// rest of the tree works on the plain structs (wire::MakeT, wire::MetaReplyT …), never on buffers.
//
// decode<T>() verifies a buffer with our own limits (depth, tables) before anything is read. Bytes
// that fail give Errc::corrupt and are never asserted on.
// Include the generated header of the schema that you need through common/wire/messages.h.
#pragma once

#include <flatbuffers/flatbuffers.h>

#include "common/base/bytes.h"
#include "common/base/limits.h"
#include "common/base/result.h"

namespace lumeofs::wire {

// T is a table that is sent as a message of its own: codec.cc has a line for each.
template <typename T>
Bytes encode(const typename T::NativeTableType& message);
template <typename T>
Result<typename T::NativeTableType> decode(View bytes);

}  // namespace lumeofs::wire
