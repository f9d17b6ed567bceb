// SPDX-License-Identifier: Apache-2.0
// WatchedLink: a link as its user has it, that knows whether the other side is still reached.
//
// While an answer is awaited (kSilence) it sends a ping. It is SILENT when nothing comes then
// either: no frame, no byte of a frame that is on its way, nor a sign that the other machine takes
// what we send. So a program that stands still on a machine that lives is not silent: no other way
// would lead to more. If only frames are seen (in one process) it is. Links have frames of their
// own, which their users never see: the ping, and the request to be passed on to an address
// (detour.h). single-thread: the loop.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "common/env/loop.h"
#include "common/env/transport.h"

namespace lumeofs {

// Methods of links themselves; those of the rooms (common/wire/method.h) are lower.
inline constexpr uint16_t kPing = 1'000;
// Body: an address; the answer's: the hello of who is there, or nothing if bytes are passed on.
inline constexpr uint16_t kPassOn = 1'001;
inline constexpr uint16_t kPassedBytes = 1'002;  // tunnel.h
Frame own_request(uint16_t method, View body);
Frame own_reply(uint16_t method, Errc errc, View body);

class WatchedLink;
using WatchedLinkPtr = std::shared_ptr<WatchedLink>;

class WatchedLink final : public Link, public std::enable_shared_from_this<WatchedLink> {
public:
    // Links may outlive it.
    struct Owner {
        Loop& loop;
        std::function<void(const WatchedLinkPtr&)> on_question;  // suspect() is called now and then
        std::function<void(const WatchedLinkPtr&, const std::string&)> on_pass_on;
    };
    // The address that we have dialled.
    struct Target {
        std::string address;
        Hello hello;           // ours
        bool through = false;  // a third program
        bool watched = false;
    };

    static WatchedLinkPtr create(const std::shared_ptr<Owner>& owner,
                                 std::shared_ptr<Link> link,
                                 const Hello& peer,
                                 Target target);
    WatchedLink(const std::shared_ptr<Owner>& owner,
                std::shared_ptr<Link> link,
                const Hello& peer,
                Target target);

    bool send(Frame frame) override;
    uint64_t waiting() const override { return link_->waiting(); }
    uint64_t received() const override { return link_->received(); }
    uint64_t taken() const override { return link_->taken(); }
    void pause(bool paused) override { link_->pause(paused); }
    void close() override;
    const Hello& peer() const override { return peer_; }
    const std::string& peer_address() const override { return link_->peer_address(); }
    void set_events(LinkEvents events) override;

    const Target& target() const { return target_; }
    bool open() const { return !closed_; }
    bool idle() const { return open_ == 0; }
    bool silent() const;
    // Sends a ping where an answer is late; true if it is silent.
    bool suspect();
    // False: no question is open any more, and on_question comes for the next.
    bool still_asks();
    // The user sees a link that has ended; what comes is for whoever takes it.
    std::shared_ptr<Link> take_link();

    bool searching = false;  // its owner looks for another way

private:
    void arrived(Frame frame);
    void own_frame(const Frame& frame);
    void heard(bool reply);
    bool moves();
    void catch_up();
    void ended(const Status& why);
    void tell_closed();

    const std::weak_ptr<Owner> owner_;
    const std::shared_ptr<Link> link_;
    const Hello peer_;
    const Target target_;
    std::shared_ptr<LinkEvents> events_;
    std::vector<Frame> early_;  // came before anybody wanted them
    bool closed_ = false;
    Status why_;
    bool watched_ = false;
    uint64_t open_ = 0;   // our questions without an answer
    Nanos asked_at_ = 0;  // since when nothing was heard, with a question open; 0 = none is
    Nanos pinged_at_ = 0;
    uint64_t received_ = 0;  // as it was when we looked
    uint64_t taken_ = 0;
    uint64_t sent_ = 0;
    uint64_t before_ping_ = 0;  // of sent_
};

}  // namespace lumeofs
