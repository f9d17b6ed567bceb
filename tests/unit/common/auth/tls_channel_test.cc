// SPDX-License-Identifier: Apache-2.0
// Two channels, and peers that are made of OpenSSL itself and have no key.
#include "common/auth/tls_channel.h"

#include <doctest/doctest.h>
#include <openssl/ssl.h>

namespace lumeofs::auth {
namespace {

using Side = TlsChannel::Side;
const Secret kShared(Bytes(Secret::kBytes, 1));

// Gives `to` all that `from` has to say.
Result<bool> hand_over(TlsChannel& from, TlsChannel& to) {
    Bytes said;
    from.fetch_output(&said);
    to.give(said);
    return to.shake();
}

Status shake_hands(TlsChannel& dialler, TlsChannel& listener) {
    REQUIRE_FALSE(*dialler.shake());
    LFS_TRY(hand_over(dialler, listener));
    LFS_TRY(hand_over(listener, dialler));
    LFS_ASSIGN(const bool is_over, hand_over(dialler, listener));
    return is_over ? ok_status() : Status(Errc::again);
}

Result<std::string> opened(TlsChannel& channel, View sealed) {
    channel.give(sealed);
    std::string all;
    for (Bytes record(kRecordBytes);;) {
        const MutableView place = record;
        LFS_ASSIGN(const size_t count, channel.open(place));
        if (count == 0) return all;
        all += as_text(place.first(count));
    }
}

// With a certificate that it has signed itself. It takes every certificate of others.
struct Impostor {
    explicit Impostor(Side side) {
        X509_set_pubkey(certificate, key);
        X509_gmtime_adj(X509_getm_notBefore(certificate), -1'000);
        X509_gmtime_adj(X509_getm_notAfter(certificate), 1'000);
        REQUIRE(X509_sign(certificate, key, EVP_sha256()) > 0);
        REQUIRE(SSL_use_cert_and_key(ssl, certificate, key, nullptr, 1) == 1);
        SSL_set_bio(ssl, BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()));
        side == Side::dialler ? SSL_set_connect_state(ssl) : SSL_set_accept_state(ssl);
    }
    ~Impostor() {
        SSL_free(ssl);
        SSL_CTX_free(context);
        X509_free(certificate);
        EVP_PKEY_free(key);
    }
    Bytes answer(const Bytes& heard) {
        BIO_write(SSL_get_rbio(ssl), heard.data(), static_cast<int>(heard.size()));
        SSL_do_handshake(ssl);
        Bytes said(BIO_ctrl_pending(SSL_get_wbio(ssl)));
        BIO_read(SSL_get_wbio(ssl), said.data(), static_cast<int>(said.size()));
        return said;
    }

    EVP_PKEY* key = EVP_PKEY_Q_keygen(nullptr, nullptr, "EC", "P-256");
    X509* certificate = X509_new();
    SSL_CTX* context = SSL_CTX_new(TLS_method());
    SSL* ssl = SSL_new(context);
};

TEST_CASE("the handshake needs the same secret and the same name [90]") {
    const auto outcome = [](const Secret& secret, std::string_view name) {
        TlsChannel dialler(Side::dialler, kShared, as_view("name"));
        TlsChannel listener(Side::listener, secret, as_view(name));
        return shake_hands(dialler, listener).code();
    };
    CHECK(outcome(kShared, "name") == Errc::ok);
    CHECK(outcome(kShared, "nam") == Errc::protocol);
    CHECK(outcome(kShared, "nama") == Errc::protocol);
    CHECK(outcome(Secret::random(), "name") == Errc::protocol);
}

TEST_CASE("a certificate is no key [91]") {
    TlsChannel dialler(Side::dialler, kShared, as_view("name"));
    REQUIRE_FALSE(*dialler.shake());
    Bytes hello;
    dialler.fetch_output(&hello);
    const Bytes answer = Impostor(Side::listener).answer(hello);
    REQUIRE(answer.size() > 400);  // it has the certificate
    dialler.give(answer);
    CHECK(dialler.shake().status().text() == "TLS: certificate verify failed");

    TlsChannel listener(Side::listener, kShared, as_view("name"));
    hello = Impostor(Side::dialler).answer({});
    listener.give(hello);
    CHECK(listener.shake().code() == Errc::protocol);
}

TEST_CASE("keys are renewed in time, and nothing is sealed after an error") {
    TlsChannel dialler(Side::dialler, kShared, as_view("name"), 3);
    TlsChannel listener(Side::listener, kShared, as_view("name"));
    REQUIRE(shake_hands(dialler, listener).is_ok());
    constexpr size_t kOfOneRecord = 5 + 1 + 16;
    Bytes sealed;
    for (int i = 0; i < 10; ++i) {
        sealed.clear();
        REQUIRE(dialler.seal(as_view("some words"), &sealed).is_ok());
        CHECK(as_text(sealed).find("words") == std::string_view::npos);
        CHECK((sealed.size() > 10 + kOfOneRecord) == (i > 0 && i % 3 == 0));
        CHECK(*opened(listener, sealed) == "some words");
    }
    CHECK(opened(listener, sealed).code() == Errc::protocol);  // a second time
    CHECK(listener.seal(as_view("an answer"), &sealed).code() == Errc::protocol);
}

}  // namespace
}  // namespace lumeofs::auth
