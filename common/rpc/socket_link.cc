// SPDX-License-Identifier: Apache-2.0
#include "common/rpc/socket_link.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "common/base/assert.h"
#include "common/rpc/conversation.h"

namespace lumeofs {
namespace {

constexpr size_t kReadOnLoopMax = 64 * 1024;
constexpr size_t kReadOnWorkerMin = 48 * 1024;  // below one large segment of TCP
constexpr int kBulkCredit = 8;
constexpr uint64_t kFramesBeforeBurst = 2;
constexpr uint64_t kBurstBytesMax = 32 * 1024;

int next_bulk_credit(int credit, const Reception& got) {
    return got.bytes >= kReadOnWorkerMin ? kBulkCredit : std::max(credit - 1, 0);
}

bool links_chunkd_to(Role role, const Conversation* conversation) {
    if (conversation == nullptr) return false;
    Role one = conversation->own_role(), other = conversation->peer().role;
    if (one != Role::chunkd) std::swap(one, other);
    return one == Role::chunkd && other == role;
}

}  // namespace

SocketLink::SocketLink(std::shared_ptr<NngHub> hub, NngHandshake handshake)
    : hub_(std::move(hub)),
      handshake_(std::move(handshake)),
      speaker_(std::move(handshake_.speaker)),
      conversation_(dynamic_cast<Conversation*>(speaker_.get())) {}

// --- handshake

// A byte at a time does not help a slow sender: the deadline is one for the whole hello.
void SocketLink::begin_handshake() {
    hub_->add(handshake_.number, weak_from_this());
    set_deadline(handshake_.deadline);
}

void SocketLink::set_deadline(Nanos deadline) {
    hub_->loop.cancel(deadline_);
    deadline_ = hub_->loop.after(
        std::max<Nanos>(deadline - hub_->loop.now(), kMillisecond), [self = shared_from_this()] {
            self->failed(Status(Errc::timeout, "no complete hello in time"));
        });
}

bool SocketLink::awaits_padding() const {
    return conversation_ != nullptr && conversation_->awaits_padding();
}

// The padding of a caller that has logged in may take as long as its bytes keep coming.
void SocketLink::go_on_with_handshake() {
    if (awaits_padding()) {
        conversation_->set_segment_bytes(segment_bytes());
        set_deadline(hub_->loop.now() + kHandshakeTimeout);
    }
    speak();
    if (speaker_->is_open()) opened();
}

void SocketLink::opened() {
    state_ = State::open;
    if (links_chunkd_to(Role::chunkd, conversation_) || links_chunkd_to(Role::metad, conversation_))
        grouping_ = Grouping::bursts;
    if (links_chunkd_to(Role::client, conversation_)) grouping_ = Grouping::batches;
    hub_->loop.cancel(deadline_);
    hub_->doorway.leave(handshake_.number);
    if (handshake_.dialler) hub_->refusals.erase(handshake_.peer_address);
    // The owner's pointer has a count of its own, because tasks hold the link too.
    auto drop = [self = shared_from_this()](Link*) mutable {
        std::exchange(self, nullptr)->abandon();
    };
    auto finished = std::exchange(handshake_.finished, nullptr);
    finished(std::shared_ptr<Link>(static_cast<Link*>(this), std::move(drop)));
}

// --- receiving

// Outside a batch, one read per task, so that every connection gets its turn.
// A short read ends an event of the loop: new bytes cause another one, and a hang-up causes two.
// Other reads go on until they find nothing, because they may stand for events that were skipped.
void SocketLink::readable(bool is_event) {
    has_skipped_event_ = worker_receives_;
    if (has_ended() || worker_receives_) return;
    if (paused_) {
        reads_later_ = true;
        return;
    }
    if (bulk_credit_ > 0 && socket_.available() >= kReadOnWorkerMin) return receive_on_worker({});
    if (is_batched()) return receive_in_batch();
    Reception got;
    receive_once(socket_, *speaker_, kReadOnLoopMax, &got);
    if (got.bytes == 0 && got.end == 0) return;
    const bool reads_on = !is_event || !got.is_short;
    if (is_in_handshake()) return deliver(std::move(got), reads_on);
    bulk_credit_ = next_bulk_credit(bulk_credit_, got);
    got.has_bulk_payload() ? receive_on_worker(std::move(got)) : deliver(std::move(got), reads_on);
}

void SocketLink::receive_on_worker(Reception begun) {
    const auto got = std::make_shared<Reception>(std::move(begun));
    worker_receives_ = true;
    bulk_credit_ = kBulkCredit;
    hub_->loop.offload([this, got] { receive_bulk(socket_, *speaker_, got.get()); },
                       [this, got, self = shared_from_this()] {
                           worker_receives_ = false;
                           state_ == State::open ? deliver(std::move(*got)) : close_socket();
                       });
}

void SocketLink::receive_in_batch() {
    if (std::exchange(awaits_batch_to_receive_, true)) return;
    hub_->batches.add([link = weak_from_this()]() -> std::optional<TransferBatches::Transfer> {
        const auto self = link.lock();
        if (!self) return {};
        self->awaits_batch_to_receive_ = false;
        if (self->has_ended() || self->worker_receives_) return {};
        if (!self->paused_) return self->lend_receiving();
        self->reads_later_ = true;
        return {};
    });
}

// The job empties the socket, so it stands for all events before it.
TransferBatches::Transfer SocketLink::lend_receiving() {
    struct Outcome {
        Reception got;
        bool is_all = false;
    };
    const auto outcome = std::make_shared<Outcome>();
    worker_receives_ = true;
    has_skipped_event_ = false;
    return {[this, outcome] {
                outcome->is_all = receive_all(socket_, *speaker_, kReadOnLoopMax, &outcome->got);
            },
            [this, outcome, self = shared_from_this()] {
                worker_receives_ = false;
                if (state_ != State::open) return close_socket();
                bulk_credit_ = next_bulk_credit(bulk_credit_, outcome->got);
                deliver(std::move(outcome->got), has_skipped_event_ || !outcome->is_all);
            }};
}

void SocketLink::deliver(Reception got, bool reads_on) {
    const Status& status = got.status;
    received_ += got.bytes;
    frames_since_reception_ = 0;
    // The listener's check may have ended the transport.
    if (is_in_handshake() && (status.is_ok() || speaker_->is_open())) go_on_with_handshake();
    for (Frame& frame : got.frames) {
        // Held for the call, so that a callback may replace the events or drop the link.
        auto events = events_;
        if (state_ != State::open || !events || !events->on_frame) break;
        if (may_batch()) hub_->batches.count(frame.kind);
        events->on_frame(std::move(frame));
    }
    if (has_ended()) return;
    if (!status.is_ok()) return failed(status);
    if (got.end != 0) return failed(why_ended(got.end));
    if (reads_on && socket_.is_open()) receive();
}

// lumeofs-http closes a connection whose first bytes are no request, without a reply.
Status SocketLink::why_ended(ssize_t end) const {
    if (end != NngDescriptor::kEnded) return Status(Errc::disconnected, "Connection reset");
    if (!handshake_.dialler || received_ > 0)
        return Status(Errc::disconnected, "the peer closed the connection");
    return Status(Errc::disconnected,
                  "the peer closed the connection without a greeting: it has just stopped, or this "
                  "is an HTTP port, and the server's RPC port is `port` in its configuration");
}

void SocketLink::receive() {
    hub_->loop.post([self = shared_from_this()] { self->readable(false); });
}

void SocketLink::pause(bool paused) {
    paused_ = paused;
    if (!paused && state_ == State::open && std::exchange(reads_later_, false)) receive();
}

// --- sending

// Bytes that the socket takes at once cost no other thread. The rest, and a broken stream, are left
// to send_when_possible(): so a failure is never told from inside send().
void SocketLink::speak() {
    if (awaits_room_ || worker_sends_) return;
    if (speaker_->waiting() > 0 && speaker_->last_word().is_ok()) {
        if (speaker_->waiting() >= Buffer::kBulkBytes) {
            auto [work, done] = lend_sending();
            return hub_->loop.offload(std::move(work), std::move(done));
        }
        if (is_batched()) return send_in_batch();
    }
    View pieces[FrameWriter::kMaxPieces];
    while (const size_t count = speaker_->gather(pieces)) {
        const size_t taken = socket_.is_open() ? socket_.send(pieces, count) : 0;
        awaits_room_ = taken == 0;
        if (awaits_room_) return send_when_possible();
        speaker_->sent(taken);
        sent_ += taken;
    }
    if (const Status why = speaker_->last_word(); !why.is_ok()) fail_later(why);
}

void SocketLink::resume_sending(size_t sent_meanwhile) {
    if (has_ended() || !std::exchange(awaits_room_, false)) return;
    speaker_->sent(sent_meanwhile);
    sent_ += sent_meanwhile;
    speak();
}

void SocketLink::send_in_batch() {
    if (std::exchange(has_burst_, true)) return;
    hub_->batches.add([link = weak_from_this()]() -> std::optional<TransferBatches::Transfer> {
        const auto self = link.lock();
        if (!self || !std::exchange(self->has_burst_, false)) return {};
        if (self->has_ended() || self->awaits_room_ || self->worker_sends_) return {};
        return self->lend_sending();
    });
}

TransferBatches::Transfer SocketLink::lend_sending() {
    const auto done = std::make_shared<Transmission>();
    backlog_ = speaker_->waiting();
    worker_sends_ = true;
    return {[this, done] { *done = send_bulk(socket_, *speaker_); },
            [this, done, self = shared_from_this()] {
                worker_sends_ = false;
                if (state_ != State::open) return close_socket();
                sent_ += done->bytes;
                for (Frame& frame : std::exchange(queued_, {})) speaker_->push(std::move(frame));
                awaits_room_ = done->is_blocked;
                awaits_room_ ? send_when_possible() : speak();
            }};
}

// While a worker sends, the socket has bytes that sent_ does not count yet.
uint64_t SocketLink::taken() const {
    taken_ = std::max(taken_, sent_ - std::min(sent_, socket_.unacknowledged()));
    return taken_;
}

bool SocketLink::send(Frame frame) {
    LFS_ASSERT(frame.body.size() <= kMaxBodyBytes && frame.payload.size() <= kMaxPayloadBytes);
    if (state_ != State::open || waiting() > kMaxQueuedBytesPerLink) return false;
    if (may_batch()) hub_->batches.count(frame.kind);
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

bool SocketLink::joins_burst() {
    if (grouping_ != Grouping::bursts || ++frames_since_reception_ <= kFramesBeforeBurst ||
        waiting() >= kBurstBytesMax)
        return false;
    if (!std::exchange(has_burst_, true)) hub_->loop.post(guarded([this] { send_burst(); }));
    return true;
}

void SocketLink::send_burst() {
    if (std::exchange(has_burst_, false) && state_ == State::open) speak();
}

// Frames that wait behind a worker's send are dropped, as are those for a full socket.
void SocketLink::send_before_closing() {
    grouping_ = Grouping::none;
    send_burst();
}

void SocketLink::set_events(LinkEvents events) {
    events_ = std::make_shared<LinkEvents>(std::move(events));
}

// --- end

void SocketLink::shut() {
    if (state_ == State::closed) return;
    state_ = State::closed;
    hub_->doorway.leave(handshake_.number);
    events_.reset();
    handshake_.finished = nullptr;
    hub_->loop.cancel(deadline_);
    end_stream();
    close_socket();
}

// The number of a descriptor that a worker uses must not go to another connection.
void SocketLink::close_socket() {
    if (state_ == State::closed && !worker_receives_ && !worker_sends_) socket_.close();
}

void SocketLink::abandon() {
    events_.reset();
    if (hub_->gone()) return;
    send_before_closing();
    shut();
}

void SocketLink::close() {
    if (state_ != State::open) return;
    send_before_closing();
    state_ = State::closing;
    end_stream();
    fail_later(Status(Errc::disconnected, "closed here"));
}

void SocketLink::fail_later(const Status& why) {
    hub_->loop.post([self = shared_from_this(), why] {
        if (self->state_ != State::closed) self->failed(why);
    });
}

// Ends the connection and tells whoever waits: the dialler, the log, or the link's owner.
void SocketLink::failed(const Status& why) {
    const bool in_hello = state_ == State::hello;
    const bool is_logged = is_connected_ && state_ != State::closing;
    auto self = shared_from_this();
    auto events = std::move(events_);
    auto finished = std::move(handshake_.finished);
    shut();
    if (is_logged && (in_hello || why.code() == Errc::protocol || why.code() == Errc::corrupt)) {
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
