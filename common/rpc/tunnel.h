// SPDX-License-Identifier: Apache-2.0
// Tunnels: detours (detour.h) in a cluster with keys.
//
// The third program must neither read nor forge what it passes on, and it has no secret of the
// asker's [93 a third that speaks for others]. So it only opens a socket, and passes bytes on, as
// the bodies of frames. The asker holds a whole conversation of his own through them. The far
// side sees an ordinary caller, from the third's address.
// single-thread: the loop.
#pragma once

#include <functional>
#include <memory>

#include "common/rpc/speaker.h"

namespace lumeofs {

// Of a Transport with keys. Both are as its connect().
class Tunnels {
public:
    using Done = std::function<void(Result<std::shared_ptr<Link>>)>;

    // For the third: a link with a Relay.
    virtual void connect_relay(const std::string& address, Nanos deadline, Done done) = 0;
    // For the asker: `pipe` leads to such a link.
    virtual void connect_through(std::shared_ptr<Link> pipe,
                                 const std::string& address,
                                 const Hello& hello,
                                 Nanos deadline,
                                 Done done) = 0;

protected:
    ~Tunnels() = default;
};

// Says the bodies that it is given, and makes frames of what it hears.
class Relay final : public Speaker {
public:
    size_t places(MutableView (&out)[2]) override;
    Status filled(size_t count, std::vector<Frame>* frames) override;
    bool is_open() const override { return true; }
    const Hello& peer() const override { return nobody_; }
    void push(Frame frame) override;
    uint64_t waiting() const override { return next_.size() + said_.size() - said_count_; }
    size_t gather(View (&out)[FrameWriter::kMaxPieces]) override;
    void sent(size_t count) override { said_count_ += count; }
    Status last_word() const override { return ok_status(); }

private:
    const Hello nobody_ = {};
    Bytes heard_ = Bytes(kStreamBufferBytes);
    Bytes said_, next_;  // the first stays in place until all of it is sent
    size_t said_count_ = 0;
};

// `done` gets a link when the speaker is open. It is called once, and not from inside this call.
void speak_through(Loop& loop,
                   std::shared_ptr<Link> pipe,
                   std::unique_ptr<Speaker> speaker,
                   Nanos deadline,
                   Tunnels::Done done);

}  // namespace lumeofs
