// SPDX-License-Identifier: Apache-2.0
// DetourTransport: connections that find a way around a cut.
//
// Often a network fails in part: one program does not reach another one, and everybody else reaches
// both. The program that is cut off would wait for as long as that lasts. So programs pass
// connections on: a program that gets no answer from an address asks a third one, to which it has a
// connection, to connect there in its name. From then on the third hands all frames over as they
// are, both ways, and reads none. With keys it cannot (tunnel.h).
//
//   silent with a question open       ──► searched: straight again, and through others, those of
//   (watched_link.h)                      its kind first
//   somebody answered first           ──► the old link closes; its users connect again and get
//                                         the new one
//   nobody reaches it                 ──► all stays as it is, and is searched again; a link between
//                                         chunkds closes: it is down, not late, and a primary that
//                                         reaches no member hands over [37]
//   through a third (kStraightAgain)  ──► straight, as soon as that answers
//
// Many may lose sight of one at the same moment: each waits for a moment of its own (kSpread), and
// a third dials one address for so many at a time only. A program passes on only to addresses with
// which it has, or had, a straight connection itself, so it is no way to anywhere else. A caller
// that dials with kStraightPatience or less wants no detour. Below everything else: rooms see links
// that end and come again, as ever. The last frames of an old link may come after newer ones, as
// with any link that was made anew. single-thread: the loop.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "common/base/lifetime.h"
#include "common/base/prng.h"
#include "common/env/loop.h"
#include "common/env/transport.h"
#include "common/rpc/pipes.h"
#include "common/rpc/watched_link.h"

namespace lumeofs {

class DetourTransport final : public Transport {
public:
    DetourTransport(Loop& loop, std::unique_ptr<Transport> wires, Prng prng);
    ~DetourTransport() override;

    void learn(const std::string& address, Role role) override;
    void keep_clients_straight(bool straight) override { straight_clients_ = straight; }
    void connect(const std::string& address,
                 const Hello& hello,
                 Nanos deadline,
                 std::function<void(Result<std::shared_ptr<Link>>)> done) override;
    Result<std::unique_ptr<Listener>> listen(
        const std::string& address,
        std::function<Hello()> hello,
        std::function<Status(const Hello&)> check,
        std::function<void(std::shared_ptr<Link>)> on_link) override;
    void hold_sends(bool hold) override { wires_->hold_sends(hold); }
    std::vector<std::string> black_holes() const override { return wires_->black_holes(); }

    size_t passed_on() const { return pipes_.count(); }  // connections of others, through here

private:
    struct Search;
    using Target = WatchedLink::Target;
    using Found = std::function<void(Result<WatchedLinkPtr>)>;
    struct Place {
        Role role = Role::client;
        bool met = false;                 // there was a straight link
        std::weak_ptr<WatchedLink> link;  // the straight one, if there is any
    };

    WatchedLinkPtr dialled(const Target& target, std::shared_ptr<Link> link);
    void search(const Target& target, Nanos patience, Nanos deadline, Found found);
    void widen(const std::shared_ptr<Search>& search, Nanos patience);
    void ask_thirds(const std::shared_ptr<Search>& search);
    void ask_third(const std::shared_ptr<Search>& search, const std::string& third);
    void third_answered(const std::shared_ptr<Link>& pipe,
                        const Frame& answer,
                        Target target,
                        Nanos deadline,
                        const Found& found);
    std::vector<std::string> thirds_for(const std::string& address);
    void watch(const WatchedLinkPtr& link);
    void look();
    void search_better(const WatchedLinkPtr& link);
    void replace(const WatchedLinkPtr& link, const WatchedLinkPtr& better);
    void straight_again(const WatchedLinkPtr& link);
    void go_over(const WatchedLinkPtr& link, const WatchedLinkPtr& better, int tries);
    void pass_on(const WatchedLinkPtr& asker, const std::string& address);

    Loop& loop_;
    Prng prng_;
    std::unique_ptr<Transport> wires_;
    std::shared_ptr<WatchedLink::Owner> owner_;
    Lifetime lifetime_;
    std::map<std::string, Place> places_;              // by address
    std::map<std::string, WatchedLinkPtr> better_;     // found, for whoever connects there next
    std::vector<std::weak_ptr<WatchedLink>> watched_;  // with a question open
    Pipes pipes_;
    Timer timer_;
    bool straight_clients_ = false;
};

}  // namespace lumeofs
