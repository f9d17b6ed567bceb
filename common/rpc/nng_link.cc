// SPDX-License-Identifier: Apache-2.0
#include "common/rpc/nng_link.h"

#include <nng/nng.h>

#include <algorithm>
#include <utility>

#include "common/base/assert.h"
#include "common/base/lifetime.h"
#include "common/base/log.h"
#include "common/base/words.h"
#include "common/rpc/conversation.h"
#include "common/rpc/keepalive.h"

namespace lumeofs {
namespace {

constexpr size_t kReadOnLoopMax = 64 * 1024;
constexpr size_t kReadOnWorkerMin = 48 * 1024;  // below one large segment of TCP
constexpr int kBulkCredit = 8;
constexpr uint64_t kFramesBeforeBurst = 2;
constexpr uint64_t kBurstBytesMax = 32 * 1024;

bool links_chunkd_to_server(const Speaker& speaker) {
    const auto* conversation = dynamic_cast<const Conversation*>(&speaker);
    if (conversation == nullptr) return false;
    Role one = conversation->own_role(), other = speaker.peer().role;
    if (one != Role::chunkd) std::swap(one, other);
    return one == Role::chunkd && (other == Role::chunkd || other == Role::metad);
}

bool awaits_padding(const Speaker& speaker) {
    const auto* conversation = dynamic_cast<const Conversation*>(&speaker);
    return conversation != nullptr && conversation->awaits_padding();
}

class NngLink final : public Link {
public:
    explicit NngLink(std::shared_ptr<NngConnection> connection)
        : connection_(std::move(connection)) {}
    ~NngLink() override { connection_->abandon(); }

    bool send(Frame frame) override { return connection_->send(std::move(frame)); }
    uint64_t waiting() const override { return connection_->waiting(); }
    uint64_t received() const override { return connection_->received(); }
    uint64_t taken() const override { return connection_->taken(); }
    void pause(bool paused) override { connection_->pause(paused); }
    void close() override { connection_->close(); }
    const Hello& peer() const override { return connection_->peer(); }
    const std::string& peer_address() const override { return connection_->peer_address(); }
    void set_events(LinkEvents events) override { connection_->set_events(std::move(events)); }

private:
    std::shared_ptr<NngConnection> connection_;
};

void to_iov(const View* pieces, size_t count, nng_iov* parts) {
    for (size_t i = 0; i < count; ++i) {
        parts[i] = {const_cast<uint8_t*>(pieces[i].data()), pieces[i].size()};
    }
}

Status no_hello_in_time() { return Status(Errc::timeout, "no complete hello in time"); }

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

}  // namespace

void NngConnection::start(std::shared_ptr<NngHub> hub,
                          NngStreamPtr stream,
                          NngHandshake handshake) {
    const uint64_t number = handshake.number;
    auto connection = std::make_shared<NngConnection>(hub, std::move(stream), std::move(handshake));
    hub->add(number, connection);
    if (!connection->handshake_.dialler) {
        hub->doorway.enter(
            number, host_of(connection->peer_address()), [weak = std::weak_ptr(connection)] {
                if (const auto self = weak.lock())
                    self->failed(Status(Errc::busy, "too many pending handshakes"));
            });
    }
    connection->go_on_with_hello();
    connection->receive();
}

NngConnection::NngConnection(std::shared_ptr<NngHub> hub,
                             NngStreamPtr stream,
                             NngHandshake handshake)
    : hub_(std::move(hub)),
      stream_(std::move(stream)),
      handshake_(std::move(handshake)),
      speaker_(std::move(handshake_.speaker)),
      receive_(hub_, [this](int rv, size_t count, const NngStreamPtr&) { on_arrived(rv, count); }),
      send_(hub_, [this](int rv, size_t count, const NngStreamPtr&) { on_sent(rv, count); }) {}

NngConnection::~NngConnection() {
    hub_->remove(handshake_.number);
    nng_stream_close(stream_.get());  // waits for a poller that still completes try_send_
}

// --- operations

// A byte at a time does not help a slow sender: the deadline is one for the whole hello.
Nanos NngConnection::patience(Nanos when_open) const {
    if (state_ != State::hello) return when_open;
    return std::max<Nanos>(handshake_.deadline - hub_->loop.now(), kMillisecond);
}

void NngConnection::on_arrived(int rv, size_t count) {
    if (state_ != State::hello || handshake_.dialler || awaits_padding(*speaker_))
        return on_received(rv, count);
    hub_->doorway.await_turn(handshake_.number,
                             [=, self = shared_from_this()] { self->on_received(rv, count); });
    give_turns(hub_, false);
}

void NngConnection::on_received(int rv, size_t count) {
    if (state_ == State::closing || state_ == State::closed) return;
    if (state_ == State::hello && rv == NNG_ETIMEDOUT) return failed(no_hello_in_time());
    // lumeofs-http closes a connection whose first bytes are no request, without a reply.
    if (rv == NNG_ECONNSHUT && handshake_.dialler && received_ == 0) {
        return failed(Status(
            Errc::disconnected,
            "the peer closed the connection without a greeting: it has just stopped, or this is an "
            "HTTP port, and the server's RPC port is `port` in its configuration"));
    }
    if (rv != 0) return failed(broken(rv));
    const bool was_in_hellos = state_ == State::hello && !awaits_padding(*speaker_);
    Reception got;
    got.bytes = count;
    got.status = speaker_->filled(count, &got.frames);
    if (was_in_hellos && awaits_padding(*speaker_))
        handshake_.deadline = std::max(handshake_.deadline, hub_->loop.now() + kPaddingTime);
    deliver(std::move(got));
}

void NngConnection::deliver(Reception got, bool reads_on) {
    const Status& status = got.status;
    received_ += got.bytes;
    frames_since_reception_ = 0;
    // The listener's check may have ended the transport.
    if (state_ == State::hello && (status.is_ok() || speaker_->is_open())) go_on_with_hello();
    for (Frame& frame : got.frames) {
        // Held for the call, so that a callback may replace the events or drop the link.
        auto events = events_;
        if (state_ != State::open || !events || !events->on_frame) break;
        events->on_frame(std::move(frame));
    }
    if (state_ == State::closing || state_ == State::closed) return;
    if (!status.is_ok()) return failed(status);
    if (state_ == State::hello && hub_->loop.now() >= handshake_.deadline)
        return failed(no_hello_in_time());
    if (got.end != 0)
        return on_received(got.end == NngDescriptor::kEnded ? NNG_ECONNSHUT : NNG_ECONNRESET, 0);
    if (reads_on) receive();
}

void NngConnection::on_sent(int rv, size_t count) {
    if (state_ == State::closing || state_ == State::closed) return;
    if (rv != 0) return failed(broken(rv));
    speaker_->sent(count);
    sent_ += count;
    speak();
}

// --- hello

void NngConnection::go_on_with_hello() {
    speak();
    if (speaker_->is_open()) opened();
}

void NngConnection::opened() {
    state_ = State::open;
    sends_bursts_ = links_chunkd_to_server(*speaker_);
    hub_->doorway.leave(handshake_.number);
    if (handshake_.dialler) hub_->refusals.erase(handshake_.peer_address);
    watch_socket();
    auto finished = std::exchange(handshake_.finished, nullptr);
    finished(std::shared_ptr<Link>(std::make_shared<NngLink>(shared_from_this())));
}

// --- frames

void NngConnection::watch_socket() {
    if (!hub_->loop_reads || !socket_.open(stream_.get())) return;
    enable_keepalive(socket_.fd(), kSendStall);  // NNG can enable it, but cannot set its times
    const bool watched = hub_->loop.watch(socket_.fd(), [weak = weak_from_this()] {
        if (auto self = std::static_pointer_cast<NngConnection>(weak.lock())) self->readable(true);
    });
    if (!watched) socket_.close();
}

// One read per task, so that every connection gets its turn.
// A short read ends an event of the loop: new bytes cause another one, and a hang-up causes two.
// Other reads go on until they find nothing, because they may stand for events that were skipped.
void NngConnection::readable(bool is_event) {
    if (state_ != State::open || !socket_.is_open() || worker_receives_) return;
    if (paused_) {
        reads_later_ = true;
        return;
    }
    if (bulk_credit_ > 0 && socket_.available() >= kReadOnWorkerMin) return receive_on_worker({});
    Reception got;
    receive_once(socket_, *speaker_, kReadOnLoopMax, &got);
    if (got.bytes == 0 && got.end == 0) return;
    bulk_credit_ = got.bytes >= kReadOnWorkerMin ? kBulkCredit : std::max(bulk_credit_ - 1, 0);
    const bool reads_on = !is_event || !got.is_short;
    got.has_bulk_payload() ? receive_on_worker(std::move(got)) : deliver(std::move(got), reads_on);
}

void NngConnection::receive_on_worker(Reception begun) {
    const auto got = std::make_shared<Reception>(std::move(begun));
    worker_receives_ = true;
    bulk_credit_ = kBulkCredit;
    hub_->loop.offload([this, got] { receive_bulk(socket_, *speaker_, got.get()); },
                       [this, got, self = shared_from_this()] {
                           worker_receives_ = false;
                           state_ == State::open ? deliver(std::move(*got)) : close_socket();
                       });
}

void NngConnection::pause(bool paused) {
    paused_ = paused;
    if (!paused && state_ == State::open && std::exchange(reads_later_, false)) receive();
}

void NngConnection::receive() {
    if (state_ == State::closing || state_ == State::closed) return;
    if (state_ == State::hello && !speaker_->last_word().is_ok()) return;
    if (paused_) {
        reads_later_ = true;
        return;
    }
    if (socket_.is_open()) {
        return hub_->loop.post([self = shared_from_this()] { self->readable(false); });
    }
    MutableView places[2];
    const size_t count = speaker_->places(places);
    nng_iov parts[2] = {{places[0].data(), places[0].size()}, {places[1].data(), places[1].size()}};
    receive_.begin(shared_from_this(), patience(0));
    nng_aio_set_iov(receive_.get(), static_cast<unsigned>(count), parts);
    nng_stream_recv(stream_.get(), receive_.get());
}

// Bytes that the socket takes at once cost no other thread. The rest, and a broken stream, are left
// to the operation that waits: so a failure is never told from inside send().
void NngConnection::speak() {
    if (send_.busy() || worker_sends_) return;
    const bool is_bulk = speaker_->waiting() >= Buffer::kBulkBytes && speaker_->last_word().is_ok();
    if (socket_.is_open() && is_bulk) return send_on_worker();
    View pieces[FrameWriter::kMaxPieces];
    while (const size_t count = speaker_->gather(pieces)) {
        nng_iov parts[FrameWriter::kMaxPieces];
        to_iov(pieces, count, parts);
        const size_t taken = socket_.is_open() ? socket_.send(pieces, count)
                                               : try_send_.send(stream_.get(), parts, count);
        if (taken == 0) return send_when_possible();
        speaker_->sent(taken);
        sent_ += taken;
    }
    if (const Status why = speaker_->last_word(); !why.is_ok()) fail_later(why);
}

// Requires: the speaker has gathered bytes that the socket did not take.
void NngConnection::send_when_possible() {
    View pieces[FrameWriter::kMaxPieces];
    nng_iov parts[FrameWriter::kMaxPieces];
    const size_t count = speaker_->gather(pieces);
    to_iov(pieces, count, parts);
    send_.begin(shared_from_this(), patience(kSendStall));
    nng_aio_set_iov(send_.get(), static_cast<unsigned>(count), parts);
    nng_stream_send(stream_.get(), send_.get());
}

void NngConnection::send_on_worker() {
    const auto done = std::make_shared<Transmission>();
    backlog_ = speaker_->waiting();
    worker_sends_ = true;
    hub_->loop.offload([this, done] { *done = send_bulk(socket_, *speaker_); },
                       [this, done, self = shared_from_this()] {
                           worker_sends_ = false;
                           if (state_ != State::open) return close_socket();
                           sent_ += done->bytes;
                           for (Frame& frame : std::exchange(queued_, {}))
                               speaker_->push(std::move(frame));
                           done->is_blocked ? send_when_possible() : speak();
                       });
}

// While a worker sends, the socket has bytes that sent_ does not count yet.
uint64_t NngConnection::taken() {
    taken_ = std::max(taken_, sent_ - std::min(sent_, socket_.unacknowledged()));
    return taken_;
}

bool NngConnection::send(Frame frame) {
    LFS_ASSERT(frame.body.size() <= kMaxBodyBytes && frame.payload.size() <= kMaxPayloadBytes);
    if (state_ != State::open || waiting() > kMaxQueuedBytesPerLink) return false;
    if (worker_sends_) {
        backlog_ += kFrameHeaderBytes + frame.body.size() + frame.payload.size();
        queued_.push_back(std::move(frame));
        return true;
    }
    const bool queued = waiting() > 0;
    speaker_->push(std::move(frame));
    if (!hub_->held) {
        if (!joins_burst()) speak();
    } else if (!queued) {
        hub_->after_hold.push_back([self = shared_from_this()] {
            if (self->state_ == State::open) self->speak();
        });
    }
    return true;
}

bool NngConnection::joins_burst() {
    if (!sends_bursts_ || ++frames_since_reception_ <= kFramesBeforeBurst ||
        waiting() >= kBurstBytesMax)
        return false;
    if (!std::exchange(has_burst_, true))
        hub_->loop.post(guarded_by(weak_from_this(), [this] { send_burst(); }));
    return true;
}

void NngConnection::send_burst() {
    if (std::exchange(has_burst_, false) && state_ == State::open) speak();
}

void NngConnection::set_events(LinkEvents events) {
    events_ = std::make_shared<LinkEvents>(std::move(events));
}

// --- end

void NngConnection::shut() {
    if (state_ == State::closed) return;
    state_ = State::closed;
    hub_->doorway.leave(handshake_.number);
    events_.reset();
    handshake_.finished = nullptr;
    if (socket_.is_open()) hub_->loop.unwatch(socket_.fd());
    close_socket();
    nng_stream_close(stream_.get());
}

// The number of a descriptor that a worker uses must not go to another connection.
void NngConnection::close_socket() {
    if (state_ == State::closed && !worker_receives_ && !worker_sends_) socket_.close();
}

void NngConnection::abandon() {
    events_.reset();
    if (hub_->gone()) return;
    send_burst();
    shut();
}

void NngConnection::close() {
    if (state_ != State::open) return;
    send_burst();
    state_ = State::closing;
    nng_stream_close(stream_.get());
    fail_later(Status(Errc::disconnected, "closed here"));
}

void NngConnection::fail_later(const Status& why) {
    hub_->loop.post([self = shared_from_this(), why] {
        if (self->state_ != State::closed) self->failed(why);
    });
}

// Ends the connection and tells whoever waits: the dialler, the log, or the link's owner.
void NngConnection::failed(const Status& why) {
    const bool in_hello = state_ == State::hello;
    const bool told = state_ == State::closing;
    auto self = shared_from_this();
    auto events = std::move(events_);
    auto finished = std::move(handshake_.finished);
    shut();
    if (!told && (in_hello || why.code() == Errc::protocol || why.code() == Errc::corrupt)) {
        if (handshake_.dialler) {
            // A lasting failure comes with each try.
            const std::string text = why.to_string();
            if (std::exchange(hub_->refusals[handshake_.peer_address], text) != text)
                hub_->complain("connection to " + handshake_.peer_address + ": " + text);
        } else {
            hub_->complain("connection from " + handshake_.peer_address +
                           " closed: " + why.to_string());
        }
    }
    if (in_hello) {
        if (finished) finished(why);
    } else if (events && events->on_closed) {
        events->on_closed(why);
    }
}

}  // namespace lumeofs
