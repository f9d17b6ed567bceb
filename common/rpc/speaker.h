// SPDX-License-Identifier: Apache-2.0
// Speaker: all that one side of a connection says and hears, without a socket. Its owner brings the
// bytes and takes them away. There are two: conversation.h, and the relay of tunnel.h.
// single-thread until it is open. Then one thread may call places() and filled() while another
// calls push(), waiting(), gather(), sent() and last_word().
#pragma once

#include <vector>

#include "common/rpc/frame_stream.h"

namespace lumeofs {

class Speaker {
public:
    virtual ~Speaker() = default;

    // As FrameReader's. After an error the frames before it are good, and nothing else is.
    virtual size_t places(MutableView (&out)[2]) = 0;
    virtual Status filled(size_t count, std::vector<Frame>* frames) = 0;

    virtual bool is_open() const = 0;  // frames can be pushed, and come
    virtual const Hello& peer() const = 0;

    // As FrameWriter's. gather() gives nothing only when there is nothing more to say.
    virtual void push(Frame frame) = 0;
    virtual uint64_t waiting() const = 0;
    virtual size_t gather(View (&out)[FrameWriter::kMaxPieces]) = 0;
    virtual void sent(size_t count) = 0;
    // Not ok: it hears no more, and the connection is to end when all is sent.
    virtual Status last_word() const = 0;
};

}  // namespace lumeofs
