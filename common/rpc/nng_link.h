// SPDX-License-Identifier: Apache-2.0
// One connection of the NNG transport: the socket of a Speaker.
//
// NngConnection is the working part, held by its operations under way (see nng_aio.h) and by the
// NngLink that is given out; dropping the link closes the connection. Once the hello is through
// the loop reads the socket itself when something has come (nng_descriptor.h), or else exactly one
// receive of NNG is under way; what is not read stops the sender through TCP. One send at a time;
// frames pushed meanwhile leave with the next. A peer that takes nothing for kSendStall is taken
// for dead. doorway.h bounds those that have not logged in.
//
// Between a chunkd and another server, a burst of small frames shares one system call: only the
// first two after a reception leave at once, and the rest follow the tasks that are already queued.
//
// Small messages stay on the loop, because a hand-off would cost more than they do. For bulk data
// the loop lends one direction of the socket and the speaker to a worker (Loop::offload), and does
// not touch it until that job is done. single-thread: the loop, except for those jobs.
#pragma once

#include <algorithm>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "common/env/transport.h"
#include "common/rpc/nng_aio.h"
#include "common/rpc/socket_transfer.h"

namespace lumeofs {

struct NngHandshake {
    bool dialler = false;
    uint64_t number = 0;  // of NngHub::next_id()
    std::unique_ptr<Speaker> speaker;
    Nanos deadline = 0;  // of now()
    std::string peer_address;
    int segment_bytes = 0;  // TCP's limit in both directions, for dial_socket(); 0: the path's own
    std::function<void(Result<std::shared_ptr<Link>>)> finished;  // exactly once
};

class NngConnection final : public NngClosable, public std::enable_shared_from_this<NngConnection> {
public:
    static void start(std::shared_ptr<NngHub> hub, NngStreamPtr stream, NngHandshake handshake);
    NngConnection(std::shared_ptr<NngHub> hub, NngStreamPtr stream, NngHandshake handshake);
    ~NngConnection() override;

    // For NngLink.
    bool send(Frame frame);
    uint64_t waiting() const { return worker_sends_ ? backlog_ : speaker_->waiting(); }
    uint64_t received() const { return received_; }
    uint64_t taken();
    void pause(bool paused);
    void close();
    void abandon();  // the link was dropped: close without an event
    void set_events(LinkEvents events);
    const Hello& peer() const { return speaker_->peer(); }
    const std::string& peer_address() const { return handshake_.peer_address; }

    void shut() override;

private:
    enum class State { hello, open, closing, closed };

    Nanos patience(Nanos when_open) const;
    void go_on_with_hello();
    void opened();
    void receive();
    void readable(bool is_event);
    void watch_socket();
    void receive_on_worker(Reception begun);
    void deliver(Reception got, bool reads_on = true);
    void speak();
    bool joins_burst();
    void send_burst();
    void send_on_worker();
    void send_when_possible();
    void close_socket();
    void on_arrived(int rv, size_t count);
    void on_received(int rv, size_t count);
    void on_sent(int rv, size_t count);
    void fail_later(const Status& why);
    void failed(const Status& why);

    std::shared_ptr<NngHub> hub_;
    NngStreamPtr stream_;
    NngHandshake handshake_;
    const std::unique_ptr<Speaker> speaker_;
    State state_ = State::hello;
    std::shared_ptr<LinkEvents> events_;
    uint64_t received_ = 0;  // bytes on the socket
    uint64_t sent_ = 0;
    uint64_t taken_ = 0;
    bool worker_receives_ = false;
    bool worker_sends_ = false;
    std::vector<Frame> queued_;  // meanwhile
    uint64_t backlog_ = 0;       // meanwhile: with those
    int bulk_credit_ = 0;        // small reads until no more bulk data is expected
    uint64_t frames_since_reception_ = 0;
    bool sends_bursts_ = false;
    bool has_burst_ = false;  // send_burst() is posted
    bool paused_ = false;
    bool reads_later_ = false;  // when it is not paused any more
    NngAio receive_;
    NngAio send_;
    NngTrySend try_send_;
    NngDescriptor socket_;  // open: the loop reads and writes by itself
};

}  // namespace lumeofs
