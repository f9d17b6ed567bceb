// SPDX-License-Identifier: Apache-2.0
#include "common/rpc/conversation.h"

#include <algorithm>
#include <utility>

#include "common/auth/proof.h"
#include "common/rpc/padding.h"

namespace lumeofs {
namespace {

// A hello and the ClientHello behind it. A socket that is closed with unread bytes is reset, and
// the refusal would be lost.
constexpr size_t kFirstBytes = 1024;
constexpr size_t kHintBytesMax = 400;
constexpr size_t kSealedAtOnce = 17 * auth::kRecordBytes;  // each way; a little over 256 KiB

// In the dialler's words: the other side's are in its own log.
Status refused(Errc why, const Hello& own, const Hello& peer) {
    if (why != Errc::config) return Status(why, "refused by " + describe(peer));
    return Status(why,
                  "wrong cluster: this is " + describe(own) +
                      ", but the peer belongs to another: wrong address, or wrong data directory");
}

Hello with_login(Hello hello, const std::optional<auth::Pass>& pass) {
    hello.login = pass ? pass->login : Login();
    return hello;
}

}  // namespace

Status feed(Speaker& speaker, View bytes, std::vector<Frame>* frames) {
    while (!bytes.empty()) {
        MutableView places[2];
        speaker.places(places);
        const size_t count = std::min(bytes.size(), places[0].size());
        std::memcpy(places[0].data(), bytes.data(), count);
        bytes = bytes.subspan(count);
        LFS_TRY(speaker.filled(count, frames));
    }
    return ok_status();
}

Conversation::Conversation(const Hello& own, std::optional<auth::Pass> pass)
    : own_(with_login(own, pass)), pass_(std::move(pass)), heard_(kFirstBytes) {
    const HelloBytes hello = pass_ ? auth::proven_hello(own_, pass_->secret) : encode_hello(own_);
    answer_.assign(hello.begin(), hello.end());
    if (!pass_) return;
    tls_ = std::make_unique<auth::TlsChannel>(
        auth::TlsChannel::Side::dialler, pass_->secret, auth::vouched_part(hello));
    last_word_ = tls_->shake().status();
    tls_->fetch_output(&answer_);
}

Conversation::Conversation(Listening listening)
    : own_(with_login(listening.own, {})), listening_(std::move(listening)), heard_(kFirstBytes) {}

// --- hearing

size_t Conversation::places(MutableView (&out)[2]) {
    if (reader_ && !tls_) return reader_->places(out);
    out[0] = MutableView(heard_).subspan(heard_count_);
    return 1;
}

Status Conversation::filled(size_t count, std::vector<Frame>* frames) {
    if (!is_open() && !last_word_.is_ok()) return ok_status();
    LFS_TRY(hear(count, frames));
    return stage_ == Stage::padding ? hear_padding(count, frames) : ok_status();
}

Status Conversation::hear(size_t count, std::vector<Frame>* frames) {
    if (stage_ == Stage::first_bytes) {
        heard_count_ += count;
        return hear_first_bytes(frames);
    }
    if (!tls_) return reader_->filled(count, frames);
    const Status status = hear_sealed(View(heard_).first(count), frames);
    // Only a busy connection gets a large buffer.
    if (is_open() && count == heard_.size()) heard_.resize(std::min(4 * count, kSealedAtOnce));
    return status;
}

Status Conversation::hear_first_bytes(std::vector<Frame>* frames) {
    const View first = View(heard_).first(heard_count_);
    const Status is_hello = check_hello_start(first);
    if (!listening_ && as_text(first).starts_with("HTTP/")) {
        return Status(
            Errc::protocol,
            "this is an HTTP port: use the server's RPC port, `port` in its configuration");
    }
    if (!is_hello.is_ok() && !pass_) return is_hello;
    if (is_hello.is_ok() && first.size() < kMaxHelloBytes) return ok_status();
    heard_count_ = 0;
    if (!is_hello.is_ok()) {
        stage_ = Stage::handshake;
        return hear_sealed(first, frames);
    }
    const View hello = first.first(kMaxHelloBytes), rest = first.subspan(kMaxHelloBytes);
    LFS_TRY(listening_ ? hear_caller(hello) : hear_clear_answer(hello, rest));
    if (stage_ == Stage::refusing) return ok_status();
    return tls_ ? hear_sealed(rest, frames) : feed(*this, rest, frames);
}

// A caller without the secret learns nothing of any credential: there is one refusal for all.
Status Conversation::hear_caller(View hello) {
    LFS_ASSIGN(const HelloMessage message, decode_hello(hello));
    peer_ = message.hello;
    const std::shared_ptr<auth::Keys> keys = listening_->keys;
    if (const Status fits = check_hello(own_, peer_); !fits.is_ok()) {
        answer(fits, fits.text());
    } else if (!peer_.login.is_set()) {
        const bool may = !keys || keys->is_optional();
        answer(may ? check_caller() : Status(Errc::acces, describe(peer_) + " has no key"));
        if (!may) keys->note_refusal(peer_);
    } else if (!keys) {
        answer(Status(Errc::nosys,
                      describe(peer_) + " has a key, but authentication is disabled here"));
    } else if (const auto secret = keys->secret_of(peer_);
               !secret || !auth::is_proven(hello, *secret)) {
        answer(Status(Errc::acces, describe(peer_) + " has a wrong key"));
        keys->note_refusal(peer_);
    } else if (const Status in = keys->admit(peer_, listening_->caller_address); !in.is_ok()) {
        answer(in, in.text());
        if (in.code() == Errc::acces) keys->note_refusal(peer_);
    } else if (const auto& begin = listening_->begin_handshake;
               begin && !begin(get_le<uint64_t>(&hello[kHelloProofAt]))) {
        answer(Status(Errc::acces, "a hello of " + describe(peer_) + " is replayed"));
    } else {
        tls_ = std::make_unique<auth::TlsChannel>(
            auth::TlsChannel::Side::listener, *secret, auth::vouched_part(hello));
        stage_ = Stage::handshake;
    }
    return ok_status();
}

Status Conversation::check_caller() {
    if (tls_) LFS_TRY(listening_->keys->admit(peer_, listening_->caller_address));
    return listening_->check ? listening_->check(peer_) : ok_status();
}

// [92 a forged refusal]
Status Conversation::hear_clear_answer(View hello, View hint) {
    if (!pass_) return hear_answer(hello);
    const Result<HelloMessage> message = decode_hello(hello);
    if (!message) return Status(Errc::protocol, message.status().text());
    const std::string who = describe(message->hello);
    if (message->refusal == Errc::ok || message->refusal == Errc::nosys)
        return Status(Errc::nosys,
                      who + " has authentication disabled, but this program has a key");
    const Status fits = check_hello(own_, message->hello);
    const std::string why = !fits.is_ok() ? std::string(fits.text())
                            : hint.empty()
                                ? "it does not know our key"
                                : escaped(hint.first(std::min(hint.size(), kHintBytesMax)));
    if (fits.is_ok() && message->refusal == Errc::not_leader)
        return Status(Errc::not_leader, who + " is not ready: " + why);
    return Status(Errc::acces, "refused by " + who + ": " + why);
}

Status Conversation::hear_answer(View hello) {
    LFS_ASSIGN(const HelloMessage message, decode_hello(hello));
    peer_ = message.hello;
    peer_.login = {};
    LFS_TRY(check_hello(own_, peer_));
    if (!pass_ && message.refusal == Errc::acces)
        return Status(Errc::acces,
                      describe(peer_) + " requires a key, but this program has none: lumeofs join");
    if (message.refusal != Errc::ok) return refused(message.refusal, own_, peer_);
    if (pass_ && (peer_.role != pass_->role || (pass_->node && peer_.node != pass_->node)))
        return Status(Errc::protocol, "an unexpected server responded: " + describe(peer_));
    begin_frames();
    return ok_status();
}

Status Conversation::hear_sealed(View bytes, std::vector<Frame>* frames) {
    tls_->give(bytes);
    if (stage_ == Stage::handshake) {
        LFS_ASSIGN(const bool is_over, tls_->shake());
        if (!is_over) return ok_status();
        stage_ = Stage::sealed_hello;
        if (listening_) answer(check_caller());
    }
    if (stage_ == Stage::sealed_hello) LFS_TRY(hear_sealed_hello());
    while (reader_) {
        MutableView places[2];
        reader_->places(places);
        LFS_ASSIGN(const size_t count, tls_->open(places[0]));
        if (count == 0) break;
        LFS_TRY(reader_->filled(count, frames));
    }
    return ok_status();
}

Status Conversation::hear_sealed_hello() {
    sealed_hello_.resize(kMaxHelloBytes);
    while (sealed_hello_count_ < kMaxHelloBytes) {
        const MutableView place = MutableView(sealed_hello_).subspan(sealed_hello_count_);
        LFS_ASSIGN(const size_t count, tls_->open(place));
        if (count == 0) return ok_status();
        sealed_hello_count_ += count;
    }
    return hear_answer(std::exchange(sealed_hello_, {}));
}

Status Conversation::hear_padding(size_t count, std::vector<Frame>* frames) {
    padding_count_ += count;
    if (frames->empty() && padding_count_ <= 2 * kMaxPaddingBytes) return ok_status();
    if (frames->empty() || frames->front().method != kPaddingMethod)
        return Status(Errc::protocol, describe(peer_) + " sent no padding");
    // A revocation of the caller's key since the hello has found no link to close.
    LFS_TRY(check_caller());
    frames->erase(frames->begin());
    writer_.push(padding_frame(segment_bytes_));
    open();
    return ok_status();
}

// --- speaking

// The listener's hello.
void Conversation::answer(const Status& verdict, std::string_view hint) {
    const HelloBytes hello = encode_hello(own_, verdict.code());
    last_word_ = verdict;
    if (tls_) {
        if (const Status sealed = tls_->seal(hello, &answer_); !sealed.is_ok()) last_word_ = sealed;
    } else {
        answer_.assign(hello.begin(), hello.end());
        const View text = as_view(hint.substr(0, kHintBytesMax));
        answer_.insert(answer_.end(), text.begin(), text.end());
    }
    stage_ = Stage::refusing;
    if (last_word_.is_ok()) begin_frames();
}

void Conversation::begin_frames() {
    reader_.emplace();
    if (!listening_ || (peer_.features & kPadding) == 0) return open();
    stage_ = Stage::padding;
}

void Conversation::open() {
    stage_ = Stage::open;
    listening_.reset();
}

uint64_t Conversation::waiting() const { return writer_.bytes() + answer_.size() + unsent_.size(); }

size_t Conversation::gather(View (&out)[FrameWriter::kMaxPieces]) {
    if (unsent_.empty()) {
        if (tls_) tls_->fetch_output(&answer_);
        if (!answer_.empty()) {
            said_ = std::exchange(answer_, {});
            unsent_ = said_;
        } else if (tls_) {
            unsent_ = seal_frames();
        }
    }
    if (unsent_.empty()) return tls_ || writer_.empty() ? 0 : writer_.gather(out);
    out[0] = unsent_;
    return 1;
}

// Few enough bytes to be still in the processor's cache when the kernel copies them.
View Conversation::seal_frames() {
    said_.clear();
    while (last_word_.is_ok() && !writer_.empty() && said_.size() < kSealedAtOnce) {
        View pieces[FrameWriter::kMaxPieces];
        writer_.gather(pieces);
        const size_t most = kSealedAtOnce - said_.size() / auth::kRecordBytes * auth::kRecordBytes;
        const View part = pieces[0].first(std::min(pieces[0].size(), most));
        last_word_ = tls_->seal(part, &said_);
        writer_.sent(part.size());
    }
    return said_;
}

void Conversation::sent(size_t count) {
    if (unsent_.empty()) return writer_.sent(count);
    unsent_ = unsent_.subspan(count);
}

}  // namespace lumeofs
