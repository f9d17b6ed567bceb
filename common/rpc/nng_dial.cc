// SPDX-License-Identifier: Apache-2.0
#include "common/rpc/nng_dial.h"

#include <algorithm>
#include <utility>

#include "common/base/words.h"
#include "common/rpc/nng_address.h"

namespace lumeofs {
namespace {

constexpr Nanos kNextAddressAfter = 250 * kMillisecond;

Status connect_failure(int rv, const std::string& address) {
    const std::string what = "cannot connect to " + address;
    if (rv != NNG_ECONNSHUT && rv != NNG_ECLOSED) return nng_status(rv, what);
    // NNG does not say why the socket of a stream failed.
    return {Errc::disconnected, what + ": Connection refused, or the host is unreachable"};
}

}  // namespace

NngDial::NngDial(std::shared_ptr<NngHub> hub,
                 std::shared_ptr<UsedDiallers> used,
                 NngHandshake handshake)
    : hub_(std::move(hub)),
      used_(std::move(used)),
      hub_id_(hub_->next_id()),
      handshake_(std::move(handshake)) {}

NngDial::~NngDial() {
    hub_->remove(hub_id_);
    for (const Attempt& attempt : attempts_) used_->add(attempt.dialler, attempt.was_aborted);
}

void NngDial::start(Result<Hosts> addresses) {
    hub_->add(hub_id_, weak_from_this());
    if (addresses) {
        addresses_ = std::move(*addresses);
    } else {
        failure_ = addresses.status().with_context("cannot connect to " + handshake_.peer_address);
    }
    try_next();
}

void NngDial::shut() {
    is_over_ = true;
    for (const Attempt& attempt : attempts_) {
        if (attempt.aio->busy()) nng_aio_cancel(attempt.aio->get());
    }
}

void NngDial::try_next() {
    bool has_begun = false;
    while (!has_begun && next_ < addresses_.size()) has_begun = begin(next_++);
    if (open_ == 0) return fail();
    if (next_ == addresses_.size()) return;
    // A short deadline is shared, so that every address gets a turn.
    const auto turns = static_cast<Nanos>(addresses_.size() - next_ + 1);
    const Nanos share = (handshake_.deadline - hub_->loop.now()) / turns;
    hub_->loop.after(std::clamp<Nanos>(share, 0, kNextAddressAfter),
                     [weak = weak_from_this(), due = next_] {
                         const auto self = weak.lock();
                         if (self && !self->is_over_ && self->next_ == due) self->try_next();
                     });
}

bool NngDial::begin(size_t index) {
    const std::string url = nng_url_of(addresses_[index], port_of(handshake_.peer_address));
    nng_stream_dialer* dialler = nullptr;
    if (const int rv = nng_stream_dialer_alloc(&dialler, url.c_str()); rv != 0) {
        if (index == 0) failure_ = nng_status(rv, "bad address " + handshake_.peer_address);
        return false;
    }
    nng_stream_dialer_set_bool(dialler, NNG_OPT_TCP_NODELAY, true);
    nng_stream_dialer_set_bool(dialler, NNG_OPT_TCP_KEEPALIVE, true);
    auto on_end = [this, number = attempts_.size()](int rv, size_t, NngStreamPtr stream) {
        Attempt& attempt = attempts_[number];
        if (!attempt.stream) return dialled(attempt, rv, std::move(stream));
        ended(attempt.index, rv, std::move(attempt.stream));
    };
    attempts_.push_back({index, dialler, std::make_unique<NngAio>(hub_, on_end)});
    ++open_;
    nng_stream_dialer_dial(dialler, begin_operation(attempts_.back()));
    return true;
}

nng_aio* NngDial::begin_operation(Attempt& attempt) {
    attempt.aio->begin(shared_from_this(),
                       std::max<Nanos>(handshake_.deadline - hub_->loop.now(), kMillisecond));
    return attempt.aio->get();
}

// NNG polls a socket before it calls connect(), and can take the hang-up that it then sees for the
// end of the connect. An empty send completes only when the socket has really connected.
void NngDial::dialled(Attempt& attempt, int rv, NngStreamPtr stream) {
    attempt.was_aborted = rv == NNG_ETIMEDOUT || rv == NNG_ECANCELED;
    nng_sockaddr peer{};
    if (rv != 0 || is_over_ || nng_stream_get_addr(stream.get(), NNG_OPT_REMADDR, &peer) == 0)
        return ended(attempt.index, rv, std::move(stream));
    attempt.stream = std::move(stream);
    const nng_iov nothing{nullptr, 0};
    nng_aio_set_iov(attempt.aio->get(), 1, &nothing);
    nng_stream_send(attempt.stream.get(), begin_operation(attempt));
}

void NngDial::ended(size_t index, int rv, NngStreamPtr stream) {
    --open_;
    if (is_over_) return;
    if (rv == 0) {
        shut();
        return start_nng_link(hub_, std::move(stream), std::move(handshake_));
    }
    if (std::string mapped = nng_mapped_fallback(rv, addresses_[index]); !mapped.empty()) {
        addresses_[index] = std::move(mapped);
        if (begin(index)) return;
    }
    if (index == 0) failure_ = connect_failure(rv, handshake_.peer_address);
    try_next();
}

void NngDial::fail() {
    hub_->loop.post([self = shared_from_this()] {
        if (!std::exchange(self->is_over_, true)) self->handshake_.finished(self->failure_);
    });
}

}  // namespace lumeofs
