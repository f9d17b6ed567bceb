// SPDX-License-Identifier: Apache-2.0
// Conversation: the hellos, the login, and then frames.
//
//   in clear    dialler: hello                          listener: hello, perhaps a refusal
//   with keys   dialler: hello with proof, ClientHello  listener: proof, Keys::admit; ServerHello …
//               dialler: Finished                       listener: admit, check; its hello, sealed
//   kPadding    dialler: a frame of padding             listener: admit, check; its own padding
//
//   I24  With keys a frame is accepted only from a holder of the secret, as he has sent it, once,
//        and in its order. peer() is the hello that he has sent.
//
// A dialler opens after the hellos, and its owner sends the padding (padding.h). A listener opens
// when that has come, if the dialler's hello announces it.
//
// A listener takes memory for TLS only after the proof. Before that it refuses in clear, which
// anybody can forge: the dialler makes Errc::acces of it, whatever it says. The exception is
// Errc::nosys, from a listener that takes no keys. Only Keys::is_optional() lets that matter.
// Threads: as Speaker.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "common/auth/keys.h"
#include "common/auth/tls_channel.h"
#include "common/rpc/speaker.h"

namespace lumeofs {

class Conversation final : public Speaker {
public:
    struct Listening {
        Hello own;
        std::string caller_address;
        std::shared_ptr<auth::Keys> keys;                     // null: in clear
        std::function<Status(const Hello&)> check;            // both may be empty
        std::function<bool(uint64_t proof)> begin_handshake;  // as Doorway's
    };
    // Dials; in clear without a pass.
    Conversation(const Hello& own, std::optional<auth::Pass> pass);
    explicit Conversation(Listening listening);

    size_t places(MutableView (&out)[2]) override;
    Status filled(size_t count, std::vector<Frame>* frames) override;
    bool is_open() const override { return stage_ == Stage::open; }
    bool awaits_padding() const { return stage_ == Stage::padding; }
    void set_segment_bytes(size_t bytes) { segment_bytes_ = bytes; }  // for the padding
    const Hello& peer() const override { return peer_; }
    Role own_role() const { return own_.role; }
    void push(Frame frame) override { writer_.push(std::move(frame)); }
    uint64_t waiting() const override;
    size_t gather(View (&out)[FrameWriter::kMaxPieces]) override;
    void sent(size_t count) override;
    Status last_word() const override { return last_word_; }

private:
    enum class Stage { first_bytes, handshake, sealed_hello, padding, open, refusing };

    Status hear(size_t count, std::vector<Frame>* frames);
    Status hear_first_bytes(std::vector<Frame>* frames);
    Status hear_caller(View hello);
    Status hear_clear_answer(View hello, View hint);
    Status hear_answer(View hello);
    Status hear_sealed(View bytes, std::vector<Frame>* frames);
    Status check_caller();
    void answer(const Status& verdict, std::string_view hint = {});
    void begin_frames();
    Status hear_padding(size_t count, std::vector<Frame>* frames);
    void open();
    Status hear_sealed_hello();
    View seal_frames();

    const Hello own_;
    const std::optional<auth::Pass> pass_;
    std::optional<Listening> listening_;
    Stage stage_ = Stage::first_bytes;
    Hello peer_;
    Status last_word_;
    Bytes heard_;  // the first bytes; with TLS the place for all sealed ones
    size_t heard_count_ = 0;
    Bytes sealed_hello_;
    size_t sealed_hello_count_ = 0;
    size_t padding_count_ = 0;
    size_t segment_bytes_ = 0;
    Bytes said_;    // a hello, or sealed bytes; it stays in place until all of it is sent
    View unsent_;   // of it
    Bytes answer_;  // a hello, until it is the next to be said
    std::unique_ptr<auth::TlsChannel> tls_;
    std::optional<FrameReader> reader_;  // only after the hellos
    FrameWriter writer_;
};

// Gives a speaker bytes that are not in its places yet.
Status feed(Speaker& speaker, View bytes, std::vector<Frame>* frames);

}  // namespace lumeofs
