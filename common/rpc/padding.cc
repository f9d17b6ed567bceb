// SPDX-License-Identifier: Apache-2.0
#include "common/rpc/padding.h"

#include <algorithm>
#include <utility>

#include "common/base/lifetime.h"

namespace lumeofs {
namespace {

// Its timer keeps it alive.
class PaddingExchange final : public SharedLifetime<PaddingExchange> {
public:
    using Done = std::function<void(Result<std::shared_ptr<Link>>)>;

    PaddingExchange(Loop& loop, std::shared_ptr<Link> link, Nanos patience, Done done)
        : loop_(loop), link_(std::move(link)), patience_(patience), done_(std::move(done)) {}

    void start() {
        link_->set_events({guarded([this](const Frame& first) {
                               finish(first.method == kPaddingMethod
                                          ? ok_status()
                                          : Status(Errc::protocol, "the peer sent no padding"));
                           }),
                           guarded([this](const Status& why) { finish(why); })});
        link_->send(padding_frame(link_->segment_bytes()));
        wait();
    }

private:
    void wait() {
        timer_ = loop_.after(patience_, [self = shared_from_this(), before = link_->received()] {
            if (self->link_->received() != before) return self->wait();
            self->finish(Status(Errc::timeout, "no answer to a full-size packet"));
        });
    }

    void finish(const Status& outcome) {
        if (!link_) return;
        loop_.cancel(timer_);
        std::shared_ptr<Link> link = std::exchange(link_, nullptr);
        if (outcome.is_ok()) return done_(std::move(link));
        link->close();
        done_(outcome);
    }

    Loop& loop_;
    std::shared_ptr<Link> link_;  // null: finished
    const Nanos patience_;
    const Done done_;
    TimerId timer_ = 0;
};

}  // namespace

Frame padding_frame(size_t segment_bytes) {
    Frame frame;
    frame.method = kPaddingMethod;
    frame.body.resize(segment_bytes == 0 ? kMaxPaddingBytes
                                         : std::min(segment_bytes, kMaxPaddingBytes));
    return frame;
}

void exchange_padding(Loop& loop,
                      std::shared_ptr<Link> link,
                      Nanos patience,
                      std::function<void(Result<std::shared_ptr<Link>>)> done) {
    std::make_shared<PaddingExchange>(loop, std::move(link), patience, std::move(done))->start();
}

}  // namespace lumeofs
