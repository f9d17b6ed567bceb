// SPDX-License-Identifier: Apache-2.0
#include "common/rpc/nng_link.h"

#include <nng/nng.h>

#include <utility>

#include "common/base/assert.h"
#include "common/base/words.h"
#include "common/rpc/keepalive.h"

namespace lumeofs {
namespace {

template <typename Span>
void set_parts(NngAio& operation, const Span* spans, size_t count) {
    nng_iov parts[FrameWriter::kMaxPieces];
    for (size_t i = 0; i < count; ++i) {
        parts[i] = {const_cast<uint8_t*>(spans[i].data()), spans[i].size()};
    }
    nng_aio_set_iov(operation.get(), static_cast<unsigned>(count), parts);
}

Status broken(int rv) {
    if (rv == NNG_ETIMEDOUT) return Status(Errc::timeout, "the peer takes or sends nothing");
    if (rv == NNG_ECONNSHUT) return Status(Errc::disconnected, "the peer closed the connection");
    return Status(Errc::disconnected, nng_strerror(rv));
}

void give_turns(const std::shared_ptr<NngHub>& hub, bool is_awaited) {
    const auto rest = hub->doorway.give_turns([&hub] { return hub->loop.now(); }, is_awaited);
    if (!rest) return;
    hub->loop.after(*rest, [weak = std::weak_ptr(hub)] {
        if (const auto alive = weak.lock()) give_turns(alive, true);
    });
}

class NngLink final : public SocketLink {
public:
    NngLink(std::shared_ptr<NngHub> hub, NngStreamPtr stream, NngHandshake handshake)
        : SocketLink(std::move(hub), std::move(handshake)),
          stream_(std::move(stream)),
          receive_(hub_, [this](int rv, size_t count, const NngStreamPtr&) { arrived(rv, count); }),
          send_(hub_, [this](int rv, size_t count, const NngStreamPtr&) { sent(rv, count); }) {}

    void start() {
        is_connected_ = true;
        begin_handshake();
        if (!handshake_.dialler) {
            hub_->doorway.enter(handshake_.number, host_of(peer_address()), guarded([this] {
                                    failed(Status(Errc::busy, "too many pending handshakes"));
                                }));
        }
        go_on_with_hello({});
    }

private:
    void go_on_with_hello(Reception got) {
        if (has_ended()) return;
        const bool has_logged_in = speaker_->is_open() || awaits_padding();
        if (const Status watched = has_logged_in ? watch_socket() : ok_status(); !watched.is_ok())
            return failed(watched);
        deliver(std::move(got));
        if (has_logged_in || has_ended() || !speaker_->last_word().is_ok()) return;
        MutableView places[2];
        const size_t count = speaker_->places(places);
        receive_.begin(shared_from_this(), 0);
        set_parts(receive_, places, count);
        nng_stream_recv(stream_.get(), receive_.get());
    }

    void arrived(int rv, size_t count) {
        if (handshake_.dialler) return hear_hello(rv, count);
        hub_->doorway.await_turn(handshake_.number,
                                 [=, this, self = shared_from_this()] { hear_hello(rv, count); });
        give_turns(hub_, false);
    }

    void hear_hello(int rv, size_t count) {
        if (has_ended()) return;
        if (rv != 0 && rv != NNG_ECONNSHUT) return failed(broken(rv));
        Reception got;
        if (rv == 0) {
            got.bytes = count;
            got.status = speaker_->filled(count, &got.frames);
        } else {
            got.end = NngDescriptor::kEnded;
        }
        go_on_with_hello(std::move(got));
    }

    Status watch_socket() {
        LFS_TRY(socket_.open(stream_.get()));
        enable_keepalive(socket_.fd(), kSendStall);  // NNG can enable it, but cannot set its times
        is_watched_ = hub_->loop.watch(socket_.fd(), guarded([this] { readable(true); }));
        LFS_ASSERT(is_watched_);
        return ok_status();
    }

    void send_when_possible() override {
        View pieces[FrameWriter::kMaxPieces];
        const size_t count = speaker_->gather(pieces);
        send_.begin(shared_from_this(), kSendStall);
        set_parts(send_, pieces, count);
        nng_stream_send(stream_.get(), send_.get());
    }

    void sent(int rv, size_t count) {
        if (has_ended()) return;
        rv == 0 ? resume_sending(count) : failed(broken(rv));
    }

    void end_stream() override {
        if (std::exchange(is_watched_, false)) hub_->loop.unwatch(socket_.fd());
        nng_stream_close(stream_.get());
    }

    const NngStreamPtr stream_;
    NngAio receive_;
    NngAio send_;
    bool is_watched_ = false;
};

}  // namespace

void start_nng_link(std::shared_ptr<NngHub> hub, NngStreamPtr stream, NngHandshake handshake) {
    std::make_shared<NngLink>(std::move(hub), std::move(stream), std::move(handshake))->start();
}

}  // namespace lumeofs
