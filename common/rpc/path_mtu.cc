// SPDX-License-Identifier: Apache-2.0
#include "common/rpc/path_mtu.h"

#include <algorithm>
#include <utility>

#include "common/base/log.h"
#include "common/base/words.h"
#include "common/rpc/padding.h"

namespace lumeofs {
namespace {

// On a fast path TCP repeats a lost packet after 200 and 600 ms. The upper limit is below the
// listener's own, kHandshakeTimeout.
Nanos padding_patience(Nanos hellos_took) {
    return std::min(700 * kMillisecond + 2 * hellos_took, 4 * kSecond);
}

constexpr Nanos kLookForIdleEvery = 10 * kMillisecond;

}  // namespace

// Counts the requests of both sides that have no reply yet.
class PathMtu::SmallLink final : public Link {
public:
    SmallLink(std::shared_ptr<Link> link, Role own) : own_role(own), link_(std::move(link)) {}

    bool is_idle() const { return *open_ <= 0 && waiting() == 0; }

    bool send(Frame frame) override {
        const int change = change_by(frame);
        if (!link_->send(std::move(frame))) return false;
        *open_ += change;
        return true;
    }
    void set_events(LinkEvents events) override {
        events.on_frame = [open = open_, then = std::move(events.on_frame)](Frame frame) {
            *open += change_by(frame);
            if (then) then(std::move(frame));
        };
        link_->set_events(std::move(events));
    }
    uint64_t waiting() const override { return link_->waiting(); }
    uint64_t received() const override { return link_->received(); }
    uint64_t taken() const override { return link_->taken(); }
    size_t segment_bytes() const override { return link_->segment_bytes(); }
    void pause(bool paused) override { link_->pause(paused); }
    void close() override { link_->close(); }
    const Hello& peer() const override { return link_->peer(); }
    const std::string& peer_address() const override { return link_->peer_address(); }

    const Role own_role;

private:
    static int change_by(const Frame& frame) {
        return frame.kind == FrameKind::push ? 0 : frame.kind == FrameKind::request ? 1 : -1;
    }

    const std::shared_ptr<Link> link_;
    const std::shared_ptr<int64_t> open_ = std::make_shared<int64_t>(0);
};

void PathMtu::test(Attempt attempt, Tested done) {
    attempt.hello.features |= kPadding;
    auto padded = [this, done, address = attempt.address](Result<std::shared_ptr<Link>> link) {
        padded_.erase(padded_.find(address));
        const bool is_lost = link.code() == Errc::timeout;
        done(std::move(link), is_lost);
    };
    auto greeted = [=, this, began = loop_.now()](Result<std::shared_ptr<Link>> link) {
        if (!link.is_ok()) return done(std::move(link), false);
        padded_.insert(attempt.address);
        const Nanos patience =
            attempt.segment_bytes == 0 ? padding_patience(loop_.now() - began) : kHandshakeTimeout;
        exchange_padding(loop_, std::move(link).value(), patience, lifetime_.guard(padded));
    };
    dial_(attempt, lifetime_.guard(std::move(greeted)));
}

void PathMtu::connect(const std::string& address, const Hello& hello, Nanos deadline, Done done) {
    Hello own = hello;
    own.features &= ~kBlackHole;  // a relay repeats its asker's hello, but has another path
    if (paths_.contains(address)) return connect_small(address, own, deadline, std::move(done));
    const Nanos allowed = deadline - loop_.now();
    test({address, own, deadline}, [=, this](Result<std::shared_ptr<Link>> link, bool is_lost) {
        if (!is_lost) return done(std::move(link));
        LFS_LOG(debug, "connection to {}: {}", address, link.status().text());
        connect_small(address, own, loop_.now() + allowed, done);
    });
}

void PathMtu::connect_small(const std::string& address,
                            const Hello& hello,
                            Nanos deadline,
                            Done done) {
    test({address, hello, deadline, kSmallSegmentBytes},
         [=, this](Result<std::shared_ptr<Link>> link, bool) {
             if (!link.is_ok()) return done(std::move(link));
             auto small = std::make_shared<SmallLink>(std::move(link).value(), hello.role);
             const auto [path, is_new] = paths_.try_emplace(address);
             path->second.hello = hello;
             path->second.links.push_back(small);
             if (is_new) probe_later(address);
             done(std::shared_ptr<Link>(std::move(small)));
         });
}

int PathMtu::segment_bytes(const std::string& address) const {
    return paths_.contains(address) ? kSmallSegmentBytes : 0;
}

// --- probes: each path has one timer or one probe under way, and only these remove it

void PathMtu::probe_later(const std::string& address) {
    const bool is_reported = paths_.at(address).losses > kLossesToConfirm;
    loop_.after(is_reported ? kReportEvery : kProbeEvery,
                lifetime_.guard([this, address] { probe(address); }));
}

void PathMtu::probe(const std::string& address) {
    Path& path = paths_.at(address);
    std::erase_if(path.links, [](const auto& link) { return link.expired(); });
    if (path.links.empty()) {
        paths_.erase(address);
        return;
    }
    Attempt attempt{address, path.hello, loop_.now() + kHandshakeTimeout};
    if (path.losses >= kLossesToConfirm) attempt.hello.features |= kBlackHole;
    test(std::move(attempt),
         [this, address](const Result<std::shared_ptr<Link>>& link, bool is_lost) {
             probed(address, link.is_ok(), is_lost);
         });
}

void PathMtu::probed(const std::string& address, bool has_passed, bool is_lost) {
    if (has_passed) {
        const Path path = std::move(paths_.extract(address).mapped());
        LFS_LOG(info, "connection to {}: full-size packets pass again", address);
        for (const auto& link : path.links) close_when_idle(link, loop_.now() + kIdlePatience);
        return;
    }
    int& losses = paths_.at(address).losses;
    losses = is_lost ? losses + 1 : 0;
    if (losses == kLossesToConfirm) {
        LFS_LOG(
            warn,
            "connection to {}: full-size packets get lost, so it uses small ones; check the MTU",
            address);
    }
    probe_later(address);
}

// Other roles repeat an interrupted request, but an administrator's command would fail.
void PathMtu::close_when_idle(std::weak_ptr<SmallLink> link, Nanos deadline) {
    const auto small = link.lock();
    if (!small || small->own_role == Role::admin) return;
    if (small->is_idle() || loop_.now() >= deadline) return small->close();
    loop_.after(kLookForIdleEvery, lifetime_.guard([=, this] { close_when_idle(link, deadline); }));
}

// --- reports

void PathMtu::note_caller(const Hello& caller, const std::string& address) {
    if ((caller.features & kBlackHole) == 0) return;
    const Nanos now = loop_.now();
    std::erase_if(reports_, [now](const auto& report) { return report.second <= now; });
    const std::string host = host_of(address);
    if (reports_.size() < kMaxReports || reports_.contains(host))
        reports_[host] = now + kReportKept;
}

std::vector<std::string> PathMtu::black_holes() const {
    std::vector<std::string> hosts;
    for (const auto& [host, until] : reports_) {
        if (until > loop_.now()) hosts.push_back(host);
    }
    return hosts;
}

}  // namespace lumeofs
