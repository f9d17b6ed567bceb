// SPDX-License-Identifier: Apache-2.0
// Transport: the seam to the network. Frames travel over links; a link is a connection between two
// programs that have exchanged their hellos. Three implementations: NNG byte streams
// (common/rpc/nng_transport), in one process (common/rpc/inproc_transport), and the simulator's,
// which also loses, repeats, delays and reorders frames.
//
// A frame = fixed header, small encoded body (FlatBuffers), raw payload. The payload is one counted
// buffer, aligned to a page, that can be written to disk or sent on as it came; it is never inside
// the encoded part, and its checksums travel in the body.
//
// All callbacks run on the Loop that was given; send() and close() are called on it.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/ids.h"
#include "common/base/result.h"
#include "common/env/loop.h"

namespace lumeofs {

// metrics may ask the questions of administrators; join may enrol a daemon.
enum class Role : uint8_t { metad = 1, chunkd = 2, client = 3, admin = 4, metrics = 5, join = 6 };
inline constexpr Role kRoles[] = {
    Role::metad, Role::chunkd, Role::client, Role::admin, Role::metrics, Role::join};

// The newest and the oldest protocol that this program speaks. All releases up to 0.4.0 speak
// revision 1; only 0.4.0 is accepted, and is known by kPadding.
inline constexpr uint16_t kProtocolRevision = 2;
inline constexpr uint16_t kOldestRevision = 1;

// Of Hello::features.
inline constexpr uint64_t kPadding = 1;    // common/rpc/padding.h
inline constexpr uint64_t kBlackHole = 2;  // the caller has confirmed one: common/rpc/path_mtu.h

// Under which secret a caller comes (common/auth/derive.h).
struct Login {
    uint16_t generation = 0;   // of the cluster key; 0: he comes in clear, and all else is 0
    uint64_t credential = 0;   // 0 for metads
    SessionId session = {};    // these two are of a ticket
    uint32_t valid_until = 0;  // cluster time, in seconds

    bool is_set() const { return generation != 0; }
    bool operator==(const Login&) const = default;
};

// The first thing either side says. A receiver closes the link, with one clear line in its log, if
// the magic or the cluster id do not fit, or if they have no protocol revision in common.
struct Hello {
    uint16_t protocol_revision = kProtocolRevision;
    uint16_t oldest_revision = kOldestRevision;
    Role role = Role::client;
    NodeId node;                   // 0 for clients
    Incarnation incarnation;       // chunkd: of this start, 0 if not yet known
    uint64_t cluster_id_high = 0;  // 128-bit cluster id; 0,0 = "tell me yours"
    uint64_t cluster_id_low = 0;
    uint64_t features = 0;  // unknown bits are ignored
    Login login;            // a transport sets the own one, and has verified the peer's
};

enum class FrameKind : uint8_t { request = 1, reply = 2, push = 3 };

struct Frame {
    FrameKind kind = FrameKind::push;
    uint16_t method = 0;       // common/wire/method.h
    uint16_t status = 0;       // Errc number; replies only
    uint64_t request_id = 0;   // chosen by the requester, unique on its side of the link
    uint32_t deadline_ms = 0;  // how long the requester waits; 0 = for ever
    Bytes body;
    Buffer payload;
};

class Link;
class Tunnels;

// Events of one link, called on the loop. on_closed is the last one and comes exactly once.
struct LinkEvents {
    std::function<void(Frame)> on_frame;
    std::function<void(const Status&)> on_closed;
};

class Link {
public:
    virtual ~Link() = default;
    // Queues the frame; frames arrive in order or the link closes. False (nothing queued) if the
    // link is closed or more than kMaxQueuedBytesPerLink wait to be sent.
    virtual bool send(Frame frame) = 0;
    // Bytes of frames that wait here to be sent.
    virtual uint64_t waiting() const { return 0; }
    // False while send() would refuse a frame because too much waits; the sender asks again later.
    bool writable() const { return waiting() <= kMaxQueuedBytesPerLink; }
    // Bytes of frames that have come, and that the other side's machine has taken (its program may
    // stand still), also of those that are not complete. Always 0 where it is not known.
    virtual uint64_t received() const { return 0; }
    virtual uint64_t taken() const { return 0; }
    // The most bytes that one packet carries; 0 where it is not known.
    virtual size_t segment_bytes() const { return 0; }
    // From true to false nothing is read, so that who sends must wait. A frame may still come.
    virtual void pause(bool /*paused*/) {}
    virtual void close() = 0;  // on_closed follows, never from inside this call
    virtual const Hello& peer() const = 0;
    virtual const std::string& peer_address() const = 0;
    virtual void set_events(LinkEvents events) = 0;  // at once after the link was handed over
};

class Listener {
public:
    virtual ~Listener() = default;                   // stops listening; links that it made live on
    virtual const std::string& address() const = 0;  // with the real port
};

// A caller that gives a connection no more time than this wants it straight, or not at all (Raft).
inline constexpr Nanos kStraightPatience = 500 * kMillisecond;

class Transport {
public:
    virtual ~Transport() = default;
    // Somebody listens there who may know a way to others of this role.
    virtual void learn(const std::string& /*address*/, Role /*role*/) {}
    // From true to false no client is passed on to a metad, which would not see its address.
    virtual void keep_clients_straight(bool /*straight*/) {}
    // "host:port". `done` is called exactly once on the loop: a link whose hello was checked, or
    // why not. The deadline, a time of now(), covers connecting and the hello, but not padding.
    virtual void connect(const std::string& address,
                         const Hello& hello,
                         Nanos deadline,
                         std::function<void(Result<std::shared_ptr<Link>>)> done) = 0;
    // `hello` is asked for each peer: what it says may have changed. `on_link` is called for each
    // whose own was accepted by `check` (an error closes it).
    virtual Result<std::unique_ptr<Listener>> listen(
        const std::string& address,
        std::function<Hello()> hello,
        std::function<Status(const Hello&)> check,
        std::function<void(std::shared_ptr<Link>)> on_link) = 0;
    // From true to false the frames that links are given wait, and leave together then: several
    // answers to one peer cost one system call and wake it once. Only within one task.
    virtual void hold_sends(bool /*hold*/) {}
    // A connect() to this address has exchanged its hellos, and waits for the padding.
    virtual bool awaits_padding(const std::string& /*address*/) const { return false; }
    // The hosts whose full-size packets to or from this one get lost, as they have reported lately.
    virtual std::vector<std::string> black_holes() const { return {}; }
    // Null, unless it has keys (common/rpc/tunnel.h).
    virtual Tunnels* tunnels() { return nullptr; }
};

}  // namespace lumeofs
