// SPDX-License-Identifier: Apache-2.0
// The Transport of real programs: TCP through NNG's byte streams (nng_stream_dialer / _listener)
// with the framing of common/wire/frame.h. NNG's message patterns are not used: they cost two to
// three times the latency, and retry, order and back-pressure would not be ours.
//
// Connecting, accepting, hellos, and whatever has to wait to be sent are NNG's operations: its
// callbacks post to the loop, and a RealLoop that is free is run by the calling thread. The loop
// reads later frames from the socket itself. Anything that fails its hello, or is not a frame, ends
// the connection with one line in the log (at most one per second, a flood is counted). For the
// pitfalls of NNG that shape this code, see nng_aio.h and nng_used_diallers.h. The child of a
// process that has used NNG can only connect, and only after avoid_nng().
//
// Connections are made through path_mtu.h, which finds paths that lose full-size packets.
//
// NNG never sees a host name: it would try only its first address, and a silent DNS server would
// block the threads that all connections need. See resolver.h and nng_dial.h.
//
// Destroy on the loop, or after the loop has stopped; links that are left end without an event. The
// loop must outlive it; listeners and links may outlive it.
// single-thread: the loop.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "common/auth/keys.h"
#include "common/base/lifetime.h"
#include "common/env/host_lookup.h"
#include "common/env/transport.h"
#include "common/rpc/tunnel.h"

namespace lumeofs {

class NngHub;
class PathMtu;
class Resolver;
class UsedDiallers;

class NngTransport final : public Transport, private Tunnels {
public:
    // A program that connects to us has so long to say a whole hello.
    explicit NngTransport(Loop& loop, Nanos handshake_timeout = kHandshakeTimeout);
    NngTransport(Loop& loop, std::shared_ptr<auth::Keys> keys) : NngTransport(loop) {
        use_keys(std::move(keys));
    }
    ~NngTransport() override;
    NngTransport(const NngTransport&) = delete;
    NngTransport& operator=(const NngTransport&) = delete;

    // Before the first connection. Without keys all is in clear.
    void use_keys(std::shared_ptr<auth::Keys> keys) { keys_ = std::move(keys); }
    void avoid_nng() { avoids_nng_ = true; }  // see plain_link.h
    // listen() uses these addresses for the name `host`, instead of looking it up.
    void use_own_addresses(std::string host, Hosts addresses) {
        own_host_ = std::move(host);
        own_addresses_ = std::move(addresses);
    }

    void connect(const std::string& address,
                 const Hello& hello,
                 Nanos deadline,
                 std::function<void(Result<std::shared_ptr<Link>>)> done) override;
    Result<std::unique_ptr<Listener>> listen(
        const std::string& address,
        std::function<Hello()> hello,
        std::function<Status(const Hello&)> check,
        std::function<void(std::shared_ptr<Link>)> on_link) override;
    void hold_sends(bool hold) override;
    bool awaits_padding(const std::string& address) const override;
    std::vector<std::string> black_holes() const override;
    Tunnels* tunnels() override { return keys_ ? this : nullptr; }

private:
    void connect_relay(const std::string& address, Nanos deadline, Done done) override;
    void connect_through(std::shared_ptr<Link> pipe,
                         const std::string& address,
                         const Hello& hello,
                         Nanos deadline,
                         Done done) override;
    void log_in(const std::string& address,
                const Hello& hello,
                Nanos deadline,
                int segment_bytes,
                Done done);
    void dial(const std::string& address,
              std::unique_ptr<Speaker> speaker,
              Nanos deadline,
              int segment_bytes,
              Done done);
    void fail_later(Done done, const Status& why);
    Result<Hosts> addresses_to_listen_on(const std::string& host) const;

    Loop& loop_;
    const Nanos handshake_timeout_;
    std::shared_ptr<auth::Keys> keys_;
    std::shared_ptr<NngHub> hub_;
    std::shared_ptr<UsedDiallers> used_;
    std::unique_ptr<Resolver> resolver_;
    std::unique_ptr<PathMtu> paths_;
    std::string own_host_;
    Hosts own_addresses_;
    bool avoids_nng_ = false;
    Lifetime lifetime_;
};

}  // namespace lumeofs
