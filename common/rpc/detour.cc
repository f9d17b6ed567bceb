// SPDX-License-Identifier: Apache-2.0
#include "common/rpc/detour.h"

#include <algorithm>
#include <utility>

#include "common/base/log.h"
#include "common/rpc/tunnel.h"
#include "common/wire/frame.h"

namespace lumeofs {
namespace {

constexpr Nanos kSpread = 200 * kMillisecond;  // many may lose sight of one at the same moment
constexpr Nanos kLook = 100 * kMillisecond;
constexpr Nanos kSearch = 1500 * kMillisecond;  // often, so that the end of a cut is soon noticed
constexpr Nanos kSearchAgain = 500 * kMillisecond;
constexpr Nanos kThird = 1 * kSecond;  // for one that is asked to pass us on
constexpr Nanos kOldAnswers = 50 * kMillisecond;
constexpr Nanos kStraightAgain = 5 * kSecond;
constexpr Nanos kKept = 5 * kSecond;  // a better link that nobody takes
constexpr Nanos kQuietWait = 5 * kMillisecond;
constexpr int kQuietTries = 400;
constexpr size_t kThirdsAsked = 4;
constexpr Nanos kNextThird = 100 * kMillisecond;  // some may be cut off from us, too

}  // namespace

struct DetourTransport::Search {
    Target target;
    Nanos deadline = 0;
    Found found;                      // null: over
    Status failed;                    // straight
    bool straight = true;             // is being tried
    size_t asked = 0;                 // thirds that have not answered
    std::vector<std::string> thirds;  // not asked yet

    void finish(Result<WatchedLinkPtr> way) {
        if (auto call = std::exchange(found, nullptr)) call(std::move(way));
    }
    void maybe_failed() {
        if (!straight && asked == 0 && thirds.empty()) finish(failed);
    }
};

DetourTransport::DetourTransport(Loop& loop, std::unique_ptr<Transport> wires, Prng prng)
    : loop_(loop),
      prng_(prng),
      wires_(std::move(wires)),
      owner_(std::make_shared<WatchedLink::Owner>(WatchedLink::Owner{
          loop,
          [this](const WatchedLinkPtr& link) { watch(link); },
          [this](const WatchedLinkPtr& asker, const std::string& to) { pass_on(asker, to); }})),
      pipes_(loop, *wires_),
      timer_(loop) {}

DetourTransport::~DetourTransport() {
    lifetime_.end();
    owner_.reset();
}

void DetourTransport::learn(const std::string& address, Role role) { places_[address].role = role; }

// --- dialling

void DetourTransport::connect(const std::string& address,
                              const Hello& hello,
                              Nanos deadline,
                              std::function<void(Result<std::shared_ptr<Link>>)> done) {
    // Administration is to see the network as it is.
    if (hello.role == Role::admin)
        return wires_->connect(address, hello, deadline, std::move(done));
    if (auto found = better_.find(address); found != better_.end()) {
        WatchedLinkPtr better = std::move(found->second);
        better_.erase(found);
        if (better->open() && better->target().hello.incarnation == hello.incarnation) {
            return loop_.post(
                [better, done = std::move(done)] { done(std::shared_ptr<Link>(better)); });
        }
    }
    Target target{address, hello};
    if (deadline - loop_.now() <= kStraightPatience) {
        wires_->connect(address,
                        hello,
                        deadline,
                        [=, this, alive = lifetime_.watch()](Result<std::shared_ptr<Link>> link) {
                            if (alive.expired() || !link.is_ok()) return done(std::move(link));
                            done(std::shared_ptr<Link>(dialled(target, std::move(link).value())));
                        });
        return;
    }
    target.watched = true;
    search(
        target, kStraightPatience, deadline, [done = std::move(done)](Result<WatchedLinkPtr> link) {
            if (!link.is_ok()) return done(link.status());
            done(std::shared_ptr<Link>(std::move(link).value()));
        });
}

WatchedLinkPtr DetourTransport::dialled(const Target& target, std::shared_ptr<Link> link) {
    const Hello peer = link->peer();
    WatchedLinkPtr watched = WatchedLink::create(owner_, std::move(link), peer, target);
    places_[target.address] = Place{peer.role, true, watched};
    return watched;
}

// Straight, and after `patience` through others, too; who answers first is it. A refusal is an
// answer: who is not there is not looked for.
void DetourTransport::search(const Target& target, Nanos patience, Nanos deadline, Found found) {
    auto one = std::make_shared<Search>();
    one->target = target;
    one->deadline = deadline;
    one->found = std::move(found);
    const auto alive = lifetime_.watch();
    widen(one, patience);
    wires_->connect(target.address,
                    target.hello,
                    deadline,
                    [this, one, alive](Result<std::shared_ptr<Link>> link) {
                        one->straight = false;
                        if (alive.expired() || !one->found) {
                            return;  // a link that is not wanted closes
                        }
                        if (link.is_ok()) {
                            return one->finish(dialled(one->target, std::move(link).value()));
                        }
                        one->failed = link.status();
                        one->maybe_failed();
                    });
}

// A peer that has answered the hello is reached. If its link is slow, thirds would add to the load.
void DetourTransport::widen(const std::shared_ptr<Search>& one, Nanos patience) {
    loop_.after(patience, lifetime_.guard([this, one] {
        if (!one->found) return;
        const std::string& address = one->target.address;
        if (one->straight && wires_->awaits_padding(address)) return widen(one, kStraightPatience);
        one->thirds = thirds_for(address);
        ask_thirds(one);
    }));
}

// Those of the same kind first: they know each other. We need not have met them.
std::vector<std::string> DetourTransport::thirds_for(const std::string& address) {
    const auto target = places_.find(address);
    std::vector<std::string> groups[3];  // alike and connected, alike, connected
    for (const auto& [third, place] : places_) {
        const WatchedLinkPtr link = place.link.lock();
        const bool connected = link && link->open();
        if (third == address || (connected && link->silent())) continue;
        const bool alike = target != places_.end() && place.role == target->second.role;
        if (alike || connected) groups[alike ? (connected ? 0 : 1) : 2].push_back(third);
    }
    std::vector<std::string> thirds;
    for (auto& group : groups) {
        for (size_t i = group.size(); i > 1; --i) std::swap(group[i - 1], group[prng_.below(i)]);
        thirds.insert(thirds.end(), group.begin(), group.end());
    }
    if (thirds.size() > kThirdsAsked) thirds.resize(kThirdsAsked);
    std::reverse(thirds.begin(), thirds.end());
    return thirds;
}

void DetourTransport::ask_thirds(const std::shared_ptr<Search>& one) {
    if (!one->found) return;
    if (loop_.now() >= one->deadline) one->thirds.clear();
    if (one->thirds.empty()) return one->maybe_failed();
    const std::string third = std::move(one->thirds.back());
    one->thirds.pop_back();
    ++one->asked;
    ask_third(one, third);
    loop_.after(kNextThird, lifetime_.guard([this, one] { ask_thirds(one); }));
}

void DetourTransport::ask_third(const std::shared_ptr<Search>& one, const std::string& third) {
    // Ends with the first of three: an answer, the end of the link, the end of the time.
    auto over = std::make_shared<std::function<void(Result<WatchedLinkPtr>)>>();
    *over = lifetime_.guard([this, one, third](Result<WatchedLinkPtr> way) {
        if (!one->found) return;
        --one->asked;
        if (!way.is_ok()) return ask_thirds(one);
        LFS_LOG(info, "{} does not answer: reached through {}", one->target.address, third);
        straight_again(*way);
        one->finish(std::move(way));
    });
    auto once = [over](Result<WatchedLinkPtr> way) {
        if (auto call = std::exchange(*over, nullptr)) call(std::move(way));
    };
    const Nanos until = std::min(one->deadline, loop_.now() + kThird);
    loop_.after(until - loop_.now(), [once] { once(Status(Errc::timeout)); });
    wires_->connect(
        third,
        one->target.hello,
        until,
        [=, this, alive = lifetime_.watch()](Result<std::shared_ptr<Link>> link) {
            if (alive.expired() || !*over) return;
            if (!link.is_ok()) return once(link.status());
            // Held until the time is over, and by what has come of it.
            const std::shared_ptr<Link> way = std::move(link).value();
            LinkEvents events;
            events.on_closed = [once](const Status& why) { once(why); };
            events.on_frame = [=, this, weak = std::weak_ptr<Link>(way)](const Frame& frame) {
                const std::shared_ptr<Link> passed = weak.lock();
                if (alive.expired() || !passed || !*over || frame.method != kPassOn) return;
                third_answered(passed, frame, one->target, until, once);
            };
            way->set_events(std::move(events));
            way->send(own_request(kPassOn, as_view(one->target.address)));
            loop_.after(until - loop_.now(), [way] {});
        });
}

// The third has answered. With keys nothing that it says of the far side is believed.
void DetourTransport::third_answered(const std::shared_ptr<Link>& pipe,
                                     const Frame& answer,
                                     Target target,
                                     Nanos deadline,
                                     const Found& found) {
    Tunnels* const tunnels = wires_->tunnels();
    if (answer.status != 0 || answer.body.size() != (tunnels ? 0 : kMaxHelloBytes))
        return found(Status(Errc::unavailable));
    target.through = true;
    if (!tunnels) {
        const Result<HelloMessage> there = decode_hello(answer.body);
        const Status fits = there ? check_hello(target.hello, there->hello) : there.status();
        if (!fits.is_ok()) return found(fits);
        return found(WatchedLink::create(owner_, pipe, there->hello, std::move(target)));
    }
    auto made = lifetime_.guard([=, this](Result<std::shared_ptr<Link>> link) {
        if (!link.is_ok()) return found(link.status());
        found(WatchedLink::create(owner_, *link, (*link)->peer(), target));
    });
    tunnels->connect_through(pipe, target.address, target.hello, deadline, std::move(made));
}

// --- links that fall silent

void DetourTransport::watch(const WatchedLinkPtr& link) {
    watched_.push_back(link);
    if (!timer_.running()) timer_.start(kLook, [this] { look(); });
}

void DetourTransport::look() {
    std::vector<WatchedLinkPtr> silent;
    std::erase_if(watched_, [&silent](const std::weak_ptr<WatchedLink>& weak) {
        const WatchedLinkPtr link = weak.lock();
        if (!link || !link->still_asks()) return true;
        if (link->suspect() && !link->searching) silent.push_back(link);
        return false;
    });
    if (!watched_.empty()) timer_.start(kLook, [this] { look(); });
    for (const WatchedLinkPtr& link : silent) {
        link->searching = true;
        loop_.after(static_cast<Nanos>(prng_.below(kSpread)),
                    [this, weak = std::weak_ptr(link), alive = lifetime_.watch()] {
                        const WatchedLinkPtr still = weak.lock();
                        if (!alive.expired() && still) search_better(still);
                    });
    }
}

void DetourTransport::search_better(const WatchedLinkPtr& link) {
    link->searching = link->suspect();
    if (!link->searching) return;
    Target target = link->target();
    target.through = false;
    auto found = [this, weak = std::weak_ptr(link)](const Result<WatchedLinkPtr>& better) {
        const WatchedLinkPtr lost = better.is_ok() ? nullptr : weak.lock();
        const bool chunkds =
            lost && lost->target().hello.role == Role::chunkd && lost->peer().role == Role::chunkd;
        if (chunkds && lost->suspect()) return lost->close();
        // Until a peer that has woken up has answered on the old one; or nobody reaches it.
        const Nanos wait = better.is_ok()
                               ? kOldAnswers
                               : kSearchAgain + static_cast<Nanos>(prng_.below(kSearchAgain));
        const WatchedLinkPtr other = better.is_ok() ? *better : nullptr;
        loop_.after(wait, [this, weak, other, alive = lifetime_.watch()] {
            const WatchedLinkPtr old = weak.lock();
            if (alive.expired() || !old) return;
            old->searching = false;
            if (other && old->suspect()) return replace(old, other);
            // The new one closes. Others are passed on by the old one again.
            if (other && old->open() && !old->target().through) {
                places_[old->target().address].link = old;
            }
        });
    };
    search(target, 0, loop_.now() + kSearch, std::move(found));
}

// The users of the old link connect again when it ends.
void DetourTransport::replace(const WatchedLinkPtr& link, const WatchedLinkPtr& better) {
    const std::string address = link->target().address;
    better_[address] = better;
    loop_.after(kKept, lifetime_.guard([this, address, weak = std::weak_ptr(better)] {
        const auto kept = better_.find(address);
        if (kept != better_.end() && kept->second == weak.lock()) better_.erase(kept);
    }));
    link->close();
}

void DetourTransport::straight_again(const WatchedLinkPtr& link) {
    const auto alive = lifetime_.watch();
    loop_.after(kStraightAgain, [this, weak = std::weak_ptr(link), alive] {
        const WatchedLinkPtr detour = weak.lock();
        if (alive.expired() || !detour || !detour->open()) return;
        Target target = detour->target();
        target.through = false;
        auto made = [this, weak, alive, target](Result<std::shared_ptr<Link>> straight) {
            const WatchedLinkPtr old = weak.lock();
            if (alive.expired() || !old || !old->open()) return;
            if (!straight.is_ok()) return straight_again(old);
            LFS_LOG(info, "{} answers again", target.address);
            go_over(old, dialled(target, std::move(straight).value()), kQuietTries);
        };
        wires_->connect(target.address, target.hello, loop_.now() + kThird, std::move(made));
    });
}

// When no question is open, if that comes soon: what has no answer yet would have to be asked
// again.
void DetourTransport::go_over(const WatchedLinkPtr& link, const WatchedLinkPtr& better, int tries) {
    if (link->idle() || tries == 0) return replace(link, better);
    loop_.after(kQuietWait,
                [this, weak = std::weak_ptr(link), better, tries, alive = lifetime_.watch()] {
                    const WatchedLinkPtr still = weak.lock();
                    if (!alive.expired() && still && still->open()) {
                        go_over(still, better, tries - 1);
                    }
                });
}

// --- for others

Result<std::unique_ptr<Listener>> DetourTransport::listen(
    const std::string& address,
    std::function<Hello()> hello,
    std::function<Status(const Hello&)> check,
    std::function<void(std::shared_ptr<Link>)> on_link) {
    return wires_->listen(
        address,
        std::move(hello),
        std::move(check),
        lifetime_.guard([this, on_link = std::move(on_link)](std::shared_ptr<Link> link) {
            const Hello peer = link->peer();
            on_link(WatchedLink::create(owner_, std::move(link), peer, {}));
        }));
}

void DetourTransport::pass_on(const WatchedLinkPtr& asker, const std::string& address) {
    const std::shared_ptr<Link> link = asker->take_link();
    const auto place = places_.find(address);
    const WatchedLinkPtr own = place == places_.end() ? nullptr : place->second.link.lock();
    // If its own connection has ended for want of use it tries.
    const bool reached =
        own && own->open() ? !own->silent() : place != places_.end() && place->second.met;
    const Role role = asker->peer().role;
    if (!reached || (role != Role::metad && role != Role::chunkd && role != Role::client) ||
        (role == Role::client && straight_clients_ && place->second.role == Role::metad))
        return Pipes::refuse(link);
    pipes_.open(link, asker->peer(), address);
}

}  // namespace lumeofs
