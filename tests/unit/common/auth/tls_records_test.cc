// SPDX-License-Identifier: Apache-2.0
// Our records against those of libssl, which earlier releases use.
#include "common/auth/tls_records.h"

#include <doctest/doctest.h>
#include <openssl/ssl.h>

#include <algorithm>
#include <array>

#include "common/auth/tls_channel.h"
#include "common/base/prng.h"

namespace lumeofs::auth {
namespace {

const Secret kPreShared(Bytes(Secret::kBytes, 7));
constexpr std::array<uint8_t, 2> kKeyName = {'i', 'd'};

// One of our channels, connected to libssl.
class WithLibssl {
public:
    WithLibssl(TlsChannel::Side side, const char* cipher) : ours(side, kPreShared, kKeyName, 5) {
        REQUIRE(SSL_set_ciphersuites(theirs, cipher) == 1);
        SSL_set_num_tickets(theirs, 0);
        SSL_set_psk_find_session_callback(theirs, find_key);
        SSL_set_psk_use_session_callback(theirs, offer_key);
        SSL_set_bio(theirs, BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()));
        const bool we_dial = side == TlsChannel::Side::dialler;
        we_dial ? SSL_set_accept_state(theirs) : SSL_set_connect_state(theirs);
        for (int round = 0; round < 3; ++round) {
            SSL_do_handshake(theirs);
            const Bytes heard = their_output();
            ours.give(heard);
            REQUIRE(ours.shake().is_ok());
            Bytes said;
            ours.fetch_output(&said);
            give_them(said);
        }
        REQUIRE(*ours.shake());
        REQUIRE(SSL_do_handshake(theirs) == 1);
    }
    ~WithLibssl() {
        SSL_free(theirs);
        SSL_CTX_free(context);
    }
    WithLibssl(const WithLibssl&) = delete;
    WithLibssl& operator=(const WithLibssl&) = delete;

    Bytes sealed_by_them(View plain) const {
        size_t written = 0;
        REQUIRE(SSL_write_ex(theirs, plain.data(), plain.size(), &written) == 1);
        return their_output();
    }
    Bytes opened_by_them(View sealed) const {
        give_them(sealed);
        Bytes plain(sealed.size());
        size_t end = 0;
        for (size_t count = 0;
             SSL_read_ex(theirs, plain.data() + end, plain.size() - end, &count) == 1;)
            end += count;
        plain.resize(end);
        return plain;
    }
    // The bytes arrive in random parts, and each record is split between two places.
    Status open(View sealed, Prng& prng, Bytes* plain) {
        Bytes record(kRecordBytes);
        const size_t border = prng.below(record.size());
        const std::array places = {MutableView(record).first(border),
                                   MutableView(record).subspan(border)};
        while (!sealed.empty()) {
            const size_t part = prng.between(1, prng.chance(1, 2) ? 20 : 30'000);
            ours.give(sealed.first(std::min(part, sealed.size())));
            sealed = sealed.subspan(std::min(part, sealed.size()));
            for (size_t count = 1; count > 0;) {
                LFS_ASSIGN(count, ours.open(places));
                plain->insert(plain->end(), record.data(), record.data() + count);
            }
        }
        return ok_status();
    }
    Bytes their_output() const {
        Bytes said(BIO_ctrl_pending(SSL_get_wbio(theirs)));
        BIO_read(SSL_get_wbio(theirs), said.data(), static_cast<int>(said.size()));
        return said;
    }

    TlsChannel ours;
    SSL_CTX* const context = SSL_CTX_new(TLS_method());
    SSL* const theirs = SSL_new(context);

private:
    static int find_key(SSL* ssl, const uint8_t*, size_t, SSL_SESSION** session) {
        constexpr std::array<uint8_t, 2> kAes128GcmSha256 = {0x13, 0x01};
        *session = SSL_SESSION_new();
        const Secret key = kPreShared.derive("tls");
        SSL_SESSION_set1_master_key(*session, key.bytes().data(), Secret::kBytes);
        SSL_SESSION_set_cipher(*session, SSL_CIPHER_find(ssl, kAes128GcmSha256.data()));
        return SSL_SESSION_set_protocol_version(*session, TLS1_3_VERSION);
    }
    static int offer_key(
        SSL* ssl, const EVP_MD*, const uint8_t** name, size_t* length, SSL_SESSION** session) {
        *name = kKeyName.data();
        *length = kKeyName.size();
        return find_key(ssl, *name, *length, session);
    }
    void give_them(View bytes) const {
        BIO_write(SSL_get_rbio(theirs), bytes.data(), static_cast<int>(bytes.size()));
    }
};

// Often with zeros at the end, which look like padding.
Bytes random_plaintext(Prng& prng) {
    const size_t size = prng.chance(1, 4) ? kRecordBytes * prng.between(1, 2) + prng.below(3) - 1
                                          : prng.between(1, prng.chance(1, 2) ? 40 : 50'000);
    Bytes plain(size);
    std::generate_n(plain.begin(), size - prng.below(std::min<size_t>(size, 4)), [&] {
        return static_cast<uint8_t>(prng.next());
    });
    return plain;
}

TEST_CASE("records pass to and from libssl, with padding and key updates") {
    Prng prng(1);
    for (const auto side : {TlsChannel::Side::dialler, TlsChannel::Side::listener}) {
        for (const char* cipher : {"TLS_AES_128_GCM_SHA256", "TLS_CHACHA20_POLY1305_SHA256"}) {
            WithLibssl pair(side, cipher);
            for (int round = 0; round < 60; ++round) {
                const Bytes plain = random_plaintext(prng);
                SSL_set_block_padding(pair.theirs, prng.chance(1, 2) ? 0 : 512);
                if (prng.chance(1, 5)) SSL_key_update(pair.theirs, static_cast<int>(prng.below(2)));
                Bytes opened, sealed;
                REQUIRE(pair.open(pair.sealed_by_them(plain), prng, &opened).is_ok());
                REQUIRE(opened == plain);
                REQUIRE(pair.ours.seal(plain, &sealed).is_ok());
                REQUIRE(pair.opened_by_them(sealed) == plain);
            }
        }
    }
}

TEST_CASE("a changed record yields no byte, and ends the channel") {
    Prng prng(2);
    const Bytes plain(20, 'x'), filler(2 * kRecordBytes, 'y');
    for (size_t at = 0; at < plain.size() + kRecordOverhead; ++at) {
        CAPTURE(at);
        WithLibssl pair(TlsChannel::Side::listener, "TLS_AES_128_GCM_SHA256");
        Bytes sealed = pair.sealed_by_them(plain), opened;
        sealed.at(at) ^= static_cast<uint8_t>(1 << prng.below(8));
        const Bytes next = pair.sealed_by_them(filler);  // for a length that has grown
        sealed.insert(sealed.end(), next.begin(), next.end());
        CHECK(pair.open(sealed, prng, &opened).code() == Errc::protocol);
        CHECK(pair.open(next, prng, &opened).code() == Errc::protocol);
        CHECK(opened.empty());
    }
}

TEST_CASE("a request to update our key is answered, and an alert is an error") {
    Prng prng(3);
    WithLibssl pair(TlsChannel::Side::dialler, "TLS_AES_128_GCM_SHA256");
    const Bytes plain(10, 'x');
    Bytes opened, sealed;
    SSL_key_update(pair.theirs, SSL_KEY_UPDATE_REQUESTED);
    REQUIRE(pair.open(pair.sealed_by_them(plain), prng, &opened).is_ok());
    REQUIRE(pair.ours.seal(plain, &sealed).is_ok());
    CHECK(sealed.size() == plain.size() + 5 + 2 * kRecordOverhead);
    SSL_shutdown(pair.theirs);
    CHECK(pair.open(pair.their_output(), prng, &opened).text() ==
          "TLS: the peer has sent an alert");
}

}  // namespace
}  // namespace lumeofs::auth
