// SPDX-License-Identifier: Apache-2.0
// NngDial: one outgoing connection to a host that may have several addresses.
//
// The addresses are tried in order, as in RFC 8305: the next attempt begins when one fails or has
// been silent for a moment, and the first TCP connection that succeeds gets the handshake.
// single-thread: the loop.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "common/env/host_lookup.h"
#include "common/rpc/nng_link.h"
#include "common/rpc/nng_used_diallers.h"

namespace lumeofs {

class NngDial final : public NngClosable, public std::enable_shared_from_this<NngDial> {
public:
    NngDial(std::shared_ptr<NngHub> hub,
            std::shared_ptr<UsedDiallers> used,
            NngHandshake handshake);
    ~NngDial() override;
    NngDial(const NngDial&) = delete;
    NngDial& operator=(const NngDial&) = delete;

    // Takes the peer's numeric addresses. The handshake's `finished` comes from a later task.
    void start(Result<Hosts> addresses);
    void shut() override;

private:
    struct Attempt {
        size_t index;  // in addresses_
        nng_stream_dialer* dialler;
        std::unique_ptr<NngAio> aio;
        bool was_aborted = true;  // until the dial delivers a result of its own
        NngStreamPtr stream{};    // while NNG has reported a connection that is not established yet
    };

    void try_next();
    bool begin(size_t index);
    nng_aio* begin_operation(Attempt& attempt);
    void dialled(Attempt& attempt, int rv, NngStreamPtr stream);
    void ended(size_t index, int rv, NngStreamPtr stream);
    void fail();

    const std::shared_ptr<NngHub> hub_;
    const std::shared_ptr<UsedDiallers> used_;
    const uint64_t hub_id_;
    NngHandshake handshake_;
    Hosts addresses_;
    std::vector<Attempt> attempts_;
    size_t next_ = 0;  // in addresses_
    size_t open_ = 0;  // attempts
    Status failure_;   // of the first address; the system sorts those without a route last
    bool is_over_ = false;
};

}  // namespace lumeofs
