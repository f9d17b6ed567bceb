// SPDX-License-Identifier: Apache-2.0
// SocketLink: the TCP socket of a Speaker. Its two kinds differ in how they connect and how they
// wait for room to send: nng_link.h and plain_link.h.
//
// The loop reads the socket when something has come; what is not read stops the sender through TCP.
// One send at a time; frames pushed meanwhile leave with the next. A peer that takes nothing for
// kSendStall is taken for dead. Its timer keeps a link alive until it opens, and its owner from
// then on: dropping the link closes the connection.
//
// Between a chunkd and another server, a burst of small frames shares one system call: only the
// first two after a reception leave at once, and the rest follow the tasks that are already queued.
//
// For bulk data the loop lends one direction of the socket and the speaker to a worker
// (Loop::offload), and does not touch it until that job is done. Small messages stay on the loop,
// because a hand-off would cost more than they do. Those between clients and chunkds go to workers
// too when there are enough to share a hand-off (transfer_batches.h).
// single-thread: the loop, which must be able to watch descriptors, except for those jobs.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "common/base/lifetime.h"
#include "common/env/transport.h"
#include "common/rpc/nng_aio.h"
#include "common/rpc/socket_transfer.h"

namespace lumeofs {

class Conversation;

struct NngHandshake {
    bool dialler = false;
    uint64_t number = 0;  // of NngHub::next_id()
    std::unique_ptr<Speaker> speaker;
    Nanos deadline = 0;  // of now()
    std::string peer_address;
    int segment_bytes = 0;  // TCP's limit in both directions, for dial_socket(); 0: the path's own
    std::function<void(Result<std::shared_ptr<Link>>)> finished;  // exactly once
};

class SocketLink : public Link, public NngClosable, public SharedLifetime<SocketLink> {
public:
    ~SocketLink() override { hub_->remove(handshake_.number); }

    bool send(Frame frame) final;
    uint64_t waiting() const final { return worker_sends_ ? backlog_ : speaker_->waiting(); }
    uint64_t received() const final { return received_; }
    uint64_t taken() const final;
    size_t segment_bytes() const final { return socket_.segment_bytes(); }
    void pause(bool paused) final;
    void close() final;
    const Hello& peer() const final { return speaker_->peer(); }
    const std::string& peer_address() const final { return handshake_.peer_address; }
    void set_events(LinkEvents events) final;

    void shut() final;

protected:
    SocketLink(std::shared_ptr<NngHub> hub, NngHandshake handshake);

    // The speaker has gathered bytes that the socket did not take. Call resume_sending() later.
    virtual void send_when_possible() = 0;
    // No further event may come of the socket. May be called twice.
    virtual void end_stream() = 0;

    void begin_handshake();
    bool is_in_handshake() const { return state_ == State::hello; }
    bool has_ended() const { return state_ == State::closing || state_ == State::closed; }
    bool awaits_padding() const;
    void readable(bool is_event);
    void deliver(Reception got, bool reads_on = true);
    void resume_sending(size_t sent_meanwhile);
    void fail_later(const Status& why);
    void failed(const Status& why);

    const std::shared_ptr<NngHub> hub_;
    NngHandshake handshake_;
    const std::unique_ptr<Speaker> speaker_;
    NngDescriptor socket_;
    bool is_connected_ = false;  // a failure before that is not logged

private:
    enum class State { hello, open, closing, closed };
    enum class Grouping { none, bursts, batches };  // of small frames

    void set_deadline(Nanos deadline);
    void go_on_with_handshake();
    void opened();
    Status why_ended(ssize_t end) const;
    void receive();
    void receive_on_worker(Reception begun);
    void receive_in_batch();
    TransferBatches::Transfer lend_receiving();
    bool is_batched() const { return may_batch() && hub_->batches.is_busy(); }
    bool may_batch() const { return grouping_ == Grouping::batches; }
    void speak();
    bool joins_burst();
    void send_burst();
    void send_before_closing();
    void send_in_batch();
    TransferBatches::Transfer lend_sending();
    void close_socket();
    void abandon();  // the link was dropped: close without an event

    Conversation* const conversation_;  // the speaker; null for a relay
    State state_ = State::hello;
    TimerId deadline_ = 0;
    std::shared_ptr<LinkEvents> events_;
    uint64_t received_ = 0;  // bytes on the socket
    uint64_t sent_ = 0;
    mutable uint64_t taken_ = 0;
    bool awaits_room_ = false;  // until resume_sending()
    bool worker_receives_ = false;
    bool worker_sends_ = false;
    std::vector<Frame> queued_;  // meanwhile
    uint64_t backlog_ = 0;       // meanwhile: with those
    int bulk_credit_ = 0;        // small reads until no more bulk data is expected
    uint64_t frames_since_reception_ = 0;
    Grouping grouping_ = Grouping::none;
    bool has_burst_ = false;  // frames wait for send_burst() or for a batch
    bool awaits_batch_to_receive_ = false;
    bool has_skipped_event_ = false;  // while a worker receives
    bool paused_ = false;
    bool reads_later_ = false;  // when it is not paused any more
};

}  // namespace lumeofs
