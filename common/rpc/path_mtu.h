// SPDX-License-Identifier: Apache-2.0
// PathMtu: connections across a path that silently loses full-size packets (an MTU black hole,
// RFC 2923). The TCP transport and the simulator both connect through it.
//
//   the hellos pass, but no byte of  ──► that attempt ends, and one with small segments follows;
//   the padding comes back               so do later connections to that address
//   small segments are in use        ──► a full-size connection probes the path now and then
//   a probe passes                   ──► the small connections close when they are idle, and their
//                                        users reconnect; those of administration stay
//   kLossesToConfirm losses in a row ──► the black hole is confirmed: it is logged, and the hello
//                                        of each further probe reports it to the listener
//
// Invariants:
// - A link is handed out only after a segment of its own size has passed in each direction.
// - connect() has one attempt under way, and gives up no padding while its bytes arrive. Its
//   patience grows with the time that the hellos took, so a slow link causes no further traffic.
// - A loss counts only if small packets, the hellos, have passed just before it. Any other failure
//   of a probe resets the count, so ordinary packet loss is not reported.
// single-thread: the loop.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "common/base/lifetime.h"
#include "common/env/transport.h"

namespace lumeofs {

class PathMtu {
public:
    static constexpr int kSmallSegmentBytes = 1024;  // with its headers below IPv6's least MTU
    static constexpr int kLossesToConfirm = 5;
    static constexpr Nanos kProbeEvery = 3 * kSecond;
    static constexpr Nanos kReportEvery = 20 * kSecond;   // probes of a confirmed black hole
    static constexpr Nanos kReportKept = 50 * kSecond;    // by the listener
    static constexpr Nanos kIdlePatience = 10 * kSecond;  // then a busy link closes too
    static constexpr size_t kMaxReports = 256;

    struct Attempt {
        std::string address;
        Hello hello;
        Nanos deadline = 0;     // for connecting and the hellos
        int segment_bytes = 0;  // 0: the path's own
    };
    using Done = std::function<void(Result<std::shared_ptr<Link>>)>;
    // Gives a link whose hellos have passed.
    using Dial = std::function<void(const Attempt&, Done)>;

    PathMtu(Loop& loop, Dial dial) : loop_(loop), dial_(std::move(dial)) {}

    // As Transport's. Nobody is called back after this object has gone.
    void connect(const std::string& address, const Hello& hello, Nanos deadline, Done done);
    bool awaits_padding(const std::string& address) const { return padded_.contains(address); }
    // For a new connection to that address, as in Attempt.
    int segment_bytes(const std::string& address) const;

    // The listener's side: each caller that has logged in, and what they have reported lately.
    void note_caller(const Hello& caller, const std::string& address);
    std::vector<std::string> black_holes() const;

private:
    class SmallLink;
    struct Path {
        Hello hello;  // of the last connection
        std::vector<std::weak_ptr<SmallLink>> links;
        int losses = 1;  // in a row
    };
    using Tested = std::function<void(Result<std::shared_ptr<Link>>, bool is_lost)>;

    void test(Attempt attempt, Tested done);
    void connect_small(const std::string& address, const Hello& hello, Nanos deadline, Done done);
    void probe_later(const std::string& address);
    void probe(const std::string& address);
    void probed(const std::string& address, bool has_passed, bool is_lost);
    void close_when_idle(std::weak_ptr<SmallLink> link, Nanos deadline);

    Loop& loop_;
    const Dial dial_;
    std::multiset<std::string> padded_;     // addresses, one for each exchange under way
    std::map<std::string, Path> paths_;     // with small segments, by address
    std::map<std::string, Nanos> reports_;  // by the caller's host: kept until then
    Lifetime lifetime_;
};

}  // namespace lumeofs
