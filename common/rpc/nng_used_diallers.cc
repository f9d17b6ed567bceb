// SPDX-License-Identifier: Apache-2.0
#include "common/rpc/nng_used_diallers.h"

#include <nng/nng.h>

#include <utility>

namespace lumeofs {
namespace {

constexpr size_t kDiallersPerRoundTrip = 32;  // an ended dialler holds no descriptor

// The resolver completes lookups under one lock. Allocating a TCP listener makes a lookup, which
// takes that lock whatever its result. No socket is opened.
bool wait_for_nng_resolver() {
    nng_stream_listener* listener = nullptr;
    const int rv = nng_stream_listener_alloc(&listener, "tcp://127.0.0.1:0");
    if (rv == 0) nng_stream_listener_free(listener);
    return rv != NNG_ENOMEM;
}

// NNG has one poller thread. Freeing a listening socket waits until that thread has finished its
// current events. An unnamed local socket needs no port, path or network interface.
bool wait_for_nng_poller() {
    nng_stream_listener* listener = nullptr;
    if (nng_stream_listener_alloc(&listener, "abstract://") != 0) return false;
    const int rv = nng_stream_listener_listen(listener);
    nng_stream_listener_free(listener);
    return rv == 0;
}

}  // namespace

void UsedDiallers::add(nng_stream_dialer* dialler, bool was_aborted) {
    diallers_.push_back(dialler);
    has_aborted_ = has_aborted_ || was_aborted;
}

void UsedDiallers::free_if_worthwhile() {
    if (!has_aborted_ || diallers_.size() >= kDiallersPerRoundTrip) free_all();
}

void UsedDiallers::free_all() {
    if (has_aborted_ && !(wait_for_nng_resolver() && wait_for_nng_poller())) return;
    has_aborted_ = false;
    for (nng_stream_dialer* dialler : std::exchange(diallers_, {})) nng_stream_dialer_free(dialler);
}

}  // namespace lumeofs
