// SPDX-License-Identifier: Apache-2.0
#include "common/rpc/tunnel.h"

#include <utility>

#include "common/rpc/conversation.h"
#include "common/rpc/watched_link.h"

namespace lumeofs {
namespace {

// In the body: a payload of one byte would hold a page.
Frame frame_of_bytes(View bytes) {
    Frame frame;
    frame.method = kPassedBytes;
    frame.body.assign(bytes.begin(), bytes.end());
    return frame;
}

class TunnelLink final : public Link, public std::enable_shared_from_this<TunnelLink> {
public:
    TunnelLink(std::shared_ptr<Link> pipe, std::unique_ptr<Speaker> speaker, Tunnels::Done done)
        : pipe_(std::move(pipe)), speaker_(std::move(speaker)), done_(std::move(done)) {}

    void start() {
        const std::weak_ptr weak = weak_from_this();
        pipe_->set_events({[weak](const Frame& frame) {
                               if (const auto self = weak.lock()) self->arrived(frame);
                           },
                           [weak](const Status& why) {
                               if (const auto self = weak.lock()) self->ended(why);
                           }});
        speak();
    }
    void give_up() {
        if (done_) ended(Status(Errc::timeout, "no complete hello in time"));
    }

    bool send(Frame frame) override {
        // All of its pieces must find room in the pipe, with what sealing adds.
        const uint64_t bytes = kFrameHeaderBytes + frame.body.size() + frame.payload.size();
        if (is_closing_ || waiting() + 2 * bytes > kMaxQueuedBytesPerLink) return false;
        sent_ += bytes;
        speaker_->push(std::move(frame));
        speak();
        return true;
    }
    uint64_t waiting() const override { return pipe_->waiting(); }
    uint64_t received() const override { return pipe_->received(); }
    uint64_t taken() const override { return sent_ - std::min(sent_, waiting()); }
    size_t segment_bytes() const override { return pipe_->segment_bytes(); }
    void pause(bool paused) override { pipe_->pause(paused); }
    void close() override {
        is_closing_ = true;
        pipe_->close();
    }
    const Hello& peer() const override { return speaker_->peer(); }
    const std::string& peer_address() const override { return pipe_->peer_address(); }
    void set_events(LinkEvents events) override {
        events_ = std::make_shared<LinkEvents>(std::move(events));
    }

private:
    void speak() {
        Bytes said;
        View pieces[FrameWriter::kMaxPieces];
        while (speaker_->gather(pieces) > 0) {
            said.insert(said.end(), pieces[0].begin(), pieces[0].end());
            speaker_->sent(pieces[0].size());
        }
        for (View rest = said; !rest.empty() && !is_closing_;) {
            const View part = rest.first(std::min<size_t>(rest.size(), kMaxBodyBytes));
            rest = rest.subspan(part.size());
            if (!pipe_->send(frame_of_bytes(part))) close();
        }
        if (!speaker_->last_word().is_ok()) close();
    }

    void arrived(const Frame& bytes) {
        if (bytes.method != kPassedBytes || is_closing_) return;
        std::vector<Frame> frames;
        const Status status = feed(*speaker_, bytes.body, &frames);
        if (status.is_ok()) speak();
        if (done_ && speaker_->is_open())
            std::exchange(done_, nullptr)(std::shared_ptr<Link>(shared_from_this()));
        for (Frame& frame : frames) {
            const auto events = events_;
            if (!is_closing_ && events && events->on_frame) events->on_frame(std::move(frame));
        }
        if (!status.is_ok()) ended(status);
    }

    void ended(const Status& why) {
        close();
        if (done_) return std::exchange(done_, nullptr)(why);
        const auto events = std::exchange(events_, nullptr);
        if (events && events->on_closed) events->on_closed(why);
    }

    const std::shared_ptr<Link> pipe_;
    const std::unique_ptr<Speaker> speaker_;
    Tunnels::Done done_;  // null: it was called
    std::shared_ptr<LinkEvents> events_;
    uint64_t sent_ = 0;  // as WatchedLink counts
    bool is_closing_ = false;
};

}  // namespace

void speak_through(Loop& loop,
                   std::shared_ptr<Link> pipe,
                   std::unique_ptr<Speaker> speaker,
                   Nanos deadline,
                   Tunnels::Done done) {
    const auto link =
        std::make_shared<TunnelLink>(std::move(pipe), std::move(speaker), std::move(done));
    loop.after(std::max<Nanos>(deadline - loop.now(), 0), [link] { link->give_up(); });
    link->start();
}

// --- Relay

size_t Relay::places(MutableView (&out)[2]) {
    out[0] = heard_;
    return 1;
}

Status Relay::filled(size_t count, std::vector<Frame>* frames) {
    frames->push_back(frame_of_bytes(View(heard_).first(count)));
    return ok_status();
}

void Relay::push(Frame frame) {
    if (frame.method != kPassedBytes) return;
    next_.insert(next_.end(), frame.body.begin(), frame.body.end());
}

size_t Relay::gather(View (&out)[FrameWriter::kMaxPieces]) {
    if (said_count_ == said_.size()) {
        said_ = std::exchange(next_, {});
        said_count_ = 0;
    }
    out[0] = View(said_).subspan(said_count_);
    return out[0].empty() ? 0 : 1;
}

}  // namespace lumeofs
