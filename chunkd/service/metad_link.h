// SPDX-License-Identifier: Apache-2.0
// MetadLink: this chunkd's way to the metad leader.
//
// A connection to every metad; requests go to the one that was the leader last, then to the one
// that a refusal names, then to the next. Registers with a number drawn for this start (a retry
// gets the same incarnation) until a leader answers, then sends a heartbeat every beat and at
// once when there is something to say; one is under way at a time. The node lease counts from
// the SEND of the heartbeat that a leader answered, by our own clock, and is shortened for drift
// [26, 35]. Orders in a reply (fences, removals) are handed on before its lease counts.
// single-thread: the chunkd loop.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "common/base/lifetime.h"
#include "common/base/prng.h"
#include "common/base/result.h"
#include "common/rpc/metads.h"
#include "common/wire/messages.h"

namespace lumeofs::chunkd {

struct MetadLinkOptions {
    std::vector<std::string> addresses;
    Nanos beat = kBeat;
    std::function<Hello()> hello;
    bool in_step = false;  // with the beats for other groups, which then share a frame
};

struct MetadLinkEvents {
    std::function<void(wire::RegisterT*)> fill_register;
    std::function<void(const wire::RegisterReplyT&)> on_registered;
    std::function<void(const Status&)>
        on_refused;  // registration, for good (foreign cluster, config)
    std::function<void(wire::HeartbeatT*)> fill_heartbeat;
    std::function<void(const wire::HeartbeatReplyT&)> on_beat;
    std::function<void()> on_beat_lost;  // what that heartbeat said may not have arrived
    std::function<void(const wire::ConfigReplyT&)> on_configs;  // chunks that have just been made
};

class MetadLink {
public:
    MetadLink(Loop& loop,
              Transport& transport,
              Prng prng,
              MetadLinkOptions options,
              MetadLinkEvents events);
    ~MetadLink();

    void start();
    // Heartbeats end; with `goodbye` a last one says that nothing is served any more. `done` comes
    // when it was answered or half a second later.
    void stop(bool goodbye, std::function<void()> done);

    bool registered() const { return registered_; }
    bool lease_valid() const { return registered_ && !stopping_ && loop_.now() < lease_until_; }
    void renew_lease(const wire::HeartbeatReplyT& reply);  // of the leader of this group
    Nanos lease_left() const { return lease_valid() ? lease_until_ - loop_.now() : 0; }
    struct Beats {
        uint64_t answered = 0, failed = 0;
    };
    const Beats& beats() const { return beats_; }
    std::string address() const;  // of a metad that is connected; "" if none is
    void beat_soon();
    void register_anew();  // as if the program had started again
    void restart();        // the same, even if a registration is under way
    void learn_metads(const std::vector<std::unique_ptr<wire::NodeAddressT>>& nodes);
    std::vector<std::string> addresses() const;
    // One operation, repeated at whoever leads until `timeout`. `done` exactly once unless stopped.
    void call(wire::NodeOpUnion op,
              Nanos timeout,
              std::function<void(Result<wire::ConfigReplyT>)> done);

private:
    template <typename Reply>
    void ask(std::shared_ptr<Bytes> body,
             Nanos deadline,
             std::function<void(Result<typename Reply::NativeTableType>)> done);
    void try_register();
    void registered(Result<wire::RegisterReplyT> reply);
    void beat();
    void beaten(Result<wire::HeartbeatReplyT> reply);
    void note_answer(const wire::HeartbeatReplyT& reply);
    void on_push(size_t at, const RpcPush& push);

    Loop& loop_;
    Prng prng_;
    MetadLinkOptions options_;
    MetadLinkEvents events_;
    Metads metads_;
    std::optional<size_t> known_;  // who led when we heard of it last
    uint64_t attempt_ = 0;
    size_t conflicts_ = 0;  // refused registrations
    std::string refusal_;   // as it was said last
    bool registered_ = false;
    bool stopping_ = false;
    bool beating_ = false;
    bool beat_again_ = false;
    Nanos lease_until_ = 0;
    Beats beats_;
    uint64_t logged_term_ = 0;  // of the last answer that the log has told of
    Nanos logged_at_ = 0;
    Timer timer_;
    Lifetime lifetime_;
};

}  // namespace lumeofs::chunkd
