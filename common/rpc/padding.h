// SPDX-License-Identifier: Apache-2.0
// Padding: the first frame in each direction of a TCP connection. It fills one segment, so a path
// that loses full-size packets fails here, not in some later request. The dialler sends its own
// after the hellos, and the listener answers it (conversation.h).
// single-thread: the loop.
#pragma once

#include <functional>
#include <memory>

#include "common/env/transport.h"

namespace lumeofs {

inline constexpr uint16_t kPaddingMethod = 1'003;  // after those of watched_link.h
inline constexpr size_t kMaxPaddingBytes = 9216;   // fills a jumbo frame

// 0: the size of a segment is not known.
Frame padding_frame(size_t segment_bytes);

// The dialler's side. `done` gets the link once the listener's padding has come, or Errc::timeout
// once no byte has come for `patience`. It is called once, and not from inside this call.
void exchange_padding(Loop& loop,
                      std::shared_ptr<Link> link,
                      Nanos patience,
                      std::function<void(Result<std::shared_ptr<Link>>)> done);

}  // namespace lumeofs
