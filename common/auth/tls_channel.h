// SPDX-License-Identifier: Apache-2.0
// TlsChannel: one side of TLS 1.3 with a pre-shared key and X25519, from bytes to bytes.
//
// It has no socket, no thread and no certificate. Both sides must have the same secret and the same
// name for it, or the handshake fails. There are no tickets and no early data, so nothing can be
// replayed. Records of today stay closed when the secret is stolen later.
// After an error the channel is of no use; all that was opened before is good.
// After the handshake one thread may seal while another opens: they take turns record by record.
#pragma once

#include <memory>
#include <mutex>

#include "common/auth/secret.h"
#include "common/base/result.h"

struct ssl_st;

namespace lumeofs::auth {

// The content of a record that is sent, at most. libssl copies it to 8 bytes past an aligned
// address, and on AMD Zen 3 a copy is 14 times slower if its target is 1 to 31 bytes further into
// its page than its source. With 16 KiB, that would hold for all records of an aligned payload.
inline constexpr size_t kRecordBytes = 16 * 1024 - 64;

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
    // The number of verified bytes that `place` now begins with. 0: more must come.
    // Requires: the handshake is over.
    Result<size_t> open(MutableView place);

    // The channel's own messages wait until they are fetched. They go before what is sealed next.
    void fetch_output(Bytes* out);
    // Appends. Requires: the handshake is over.
    Status seal(View plain, Bytes* out);

private:
    struct Hooks;  // what OpenSSL calls
    Status failure(int result);

    const Secret key_;
    const Bytes name_;
    const uint64_t records_per_key_;
    View given_;
    std::mutex mutex_;  // guards all below, once the handshake is over
    std::unique_ptr<ssl_st, void (*)(ssl_st*)> ssl_;
    Bytes own_output_;
    Bytes* output_ = &own_output_;  // where libssl writes
    uint64_t records_ = 0;          // sealed under the present key
    bool has_failed_ = false;
};

}  // namespace lumeofs::auth
