// SPDX-License-Identifier: Apache-2.0
// TlsChannel: one side of TLS 1.3 with a pre-shared key and X25519, from bytes to bytes.
//
// It has no socket, no thread and no certificate. Both sides must have the same secret and the same
// name for it, or the handshake fails. There are no tickets and no early data, so nothing can be
// replayed. Records of today stay closed when the secret is stolen later.
// After an error the channel is of no use; all that was opened before is good.
// libssl does the handshake, and tls_records.h the rest. From then on one thread may seal while
// another opens.
#pragma once

#include <atomic>
#include <memory>
#include <optional>

#include "common/auth/secret.h"
#include "common/auth/tls_records.h"
#include "common/base/result.h"

struct ssl_st;

namespace lumeofs::auth {

class TlsChannel {
public:
    enum class Side { dialler, listener };
    // AES-GCM must not see 2^24 records under one key.
    static constexpr uint64_t kRecordsPerKey = uint64_t{1} << 23;

    TlsChannel(Side side,
               const Secret& secret,
               View name,
               uint64_t records_per_key = kRecordsPerKey);
    TlsChannel(const TlsChannel&) = delete;
    TlsChannel& operator=(const TlsChannel&) = delete;

    // Bytes from the other side. They must stay until shake() is false or open() gives 0.
    void give(View sealed) { given_ = sealed; }
    // True: the handshake is over, and the other side has the secret. False: more must come.
    Result<bool> shake();
    // As RecordOpener::open(). Requires: the handshake is over.
    Result<size_t> open(std::span<const MutableView> places);

    // The channel's own messages wait until they are fetched. They go before what is sealed next.
    void fetch_output(Bytes* out);
    // Appends. Requires: the handshake is over.
    Status seal(View plain, Bytes* out);
    // As RecordSealer::seal(). Requires: the handshake is over, and its output was fetched.
    Result<size_t> seal_into(View plain, MutableView out);

private:
    struct Hooks;  // what OpenSSL calls
    Status failure(int result);
    Status start_records();

    const Side side_;
    const Secret key_;
    const Bytes name_;
    const uint64_t records_per_key_;
    View given_;
    Bytes own_output_;
    std::unique_ptr<ssl_st, void (*)(ssl_st*)> ssl_;  // these three until the handshake is over
    std::optional<Secret> dialler_secret_, listener_secret_;
    std::optional<RecordSealer> sealer_;
    std::optional<RecordOpener> opener_;
    std::atomic<bool> has_failed_ = false;
    std::atomic<bool> update_requested_ = false;
};

}  // namespace lumeofs::auth
