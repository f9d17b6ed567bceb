// SPDX-License-Identifier: Apache-2.0
#include "common/auth/tls_channel.h"

#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/ssl.h>

#include <algorithm>
#include <string_view>

namespace lumeofs::auth {
namespace {

// A pre-shared key goes with a hash, and so with the ciphers of that hash: AES-256 has another.
constexpr const char* kCiphers = "TLS_AES_128_GCM_SHA256:TLS_CHACHA20_POLY1305_SHA256";
// Security level 4 in openssl.cnf rules out X25519.
constexpr const char* kGroups = "X25519:P-384";
// A FIPS provider lacks X25519, and one unknown name makes a whole list invalid.
constexpr const char* kFipsGroups = "P-384";
constexpr uint8_t kAes128GcmSha256[] = {0x13, 0x01};

}  // namespace

struct TlsChannel::Hooks {
    static TlsChannel& of(const SSL* ssl) {
        return *static_cast<TlsChannel*>(SSL_get_app_data(ssl));
    }
    static TlsChannel& of(BIO* bio) { return *static_cast<TlsChannel*>(BIO_get_data(bio)); }

    static int read(BIO* bio, char* into, size_t most, size_t* count) {
        View& given = of(bio).given_;
        BIO_clear_retry_flags(bio);
        *count = std::min(most, given.size());
        if (*count == 0) {
            BIO_set_retry_read(bio);
            return 0;
        }
        std::memcpy(into, given.data(), *count);
        given = given.subspan(*count);
        return 1;
    }
    static int write(BIO* bio, const char* bytes, size_t count, size_t* taken) {
        const View written = as_view({bytes, count});
        Bytes& out = of(bio).own_output_;
        out.insert(out.end(), written.begin(), written.end());
        *taken = count;
        return 1;
    }
    static long control(BIO*, int what, long, void*) { return what == BIO_CTRL_FLUSH ? 1 : 0; }

    static SSL_SESSION* session_of(SSL* ssl) {
        SSL_SESSION* session = SSL_SESSION_new();
        LFS_ASSERT(
            session != nullptr &&
            SSL_SESSION_set1_master_key(session, of(ssl).key_.bytes().data(), Secret::kBytes) &&
            SSL_SESSION_set_cipher(session, SSL_CIPHER_find(ssl, kAes128GcmSha256)) &&
            SSL_SESSION_set_protocol_version(session, TLS1_3_VERSION));
        return session;
    }
    static int offer_key(
        SSL* ssl, const EVP_MD*, const uint8_t** name, size_t* length, SSL_SESSION** session) {
        *name = of(ssl).name_.data();
        *length = of(ssl).name_.size();
        *session = session_of(ssl);
        return 1;
    }
    // [90 a hello that was changed]
    static int find_key(SSL* ssl, const uint8_t* name, size_t length, SSL_SESSION** session) {
        if (!std::ranges::equal(View(name, length), of(ssl).name_)) return 0;
        *session = session_of(ssl);
        return 1;
    }

    // A line of the key log is a label, the client's random value and the secret.
    static void take_secret(const SSL* ssl, const char* line) {
        const std::string_view text = line;
        const bool is_diallers = text.starts_with("CLIENT_TRAFFIC_SECRET_0 ");
        if (!is_diallers && !text.starts_with("SERVER_TRAFFIC_SECRET_0 ")) return;
        std::array<uint8_t, Secret::kBytes> bytes{};
        size_t count = 0;
        const char* hex = line + text.rfind(' ') + 1;
        if (OPENSSL_hexstr2buf_ex(bytes.data(), bytes.size(), &count, hex, '\0') == 1 &&
            count == bytes.size())
            (is_diallers ? of(ssl).dialler_secret_ : of(ssl).listener_secret_).emplace(bytes);
        OPENSSL_cleanse(bytes.data(), bytes.size());
    }

    static SSL_CTX* new_context(Side side) {
        SSL_CTX* context =
            SSL_CTX_new(side == Side::dialler ? TLS_client_method() : TLS_server_method());
        const bool is_usable = context != nullptr &&
                               SSL_CTX_set_min_proto_version(context, TLS1_3_VERSION) &&
                               SSL_CTX_set_max_proto_version(context, TLS1_3_VERSION) &&
                               SSL_CTX_set_ciphersuites(context, kCiphers) &&
                               (SSL_CTX_set1_groups_list(context, kGroups) ||
                                SSL_CTX_set1_groups_list(context, kFipsGroups)) &&
                               SSL_CTX_set_num_tickets(context, 0);
        ERR_clear_error();
        if (!is_usable) {
            SSL_CTX_free(context);
            return nullptr;
        }
        SSL_CTX_clear_options(context, SSL_OP_ENABLE_MIDDLEBOX_COMPAT | SSL_OP_ALLOW_NO_DHE_KEX);
        SSL_CTX_set_keylog_callback(context, take_secret);
        SSL_CTX_set_read_ahead(context, 0);  // the records behind the handshake are ours
        SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
        if (side == Side::listener) {
            SSL_CTX_set_psk_find_session_callback(context, find_key);
        } else {
            SSL_CTX_set_psk_use_session_callback(context, offer_key);
            // Of a store that trusts nobody [91 a stranger with a certificate].
            SSL_CTX_set_verify(context, SSL_VERIFY_PEER, nullptr);
        }
        return context;
    }
    static SSL_CTX* context_of(Side side) {
        static SSL_CTX* const of_diallers = new_context(Side::dialler);
        static SSL_CTX* const of_listeners = new_context(Side::listener);
        return side == Side::dialler ? of_diallers : of_listeners;
    }
    static BIO_METHOD* new_method() {
        BIO_METHOD* method = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "channel");
        LFS_ASSERT(method != nullptr && BIO_meth_set_read_ex(method, read) &&
                   BIO_meth_set_write_ex(method, write) && BIO_meth_set_ctrl(method, control));
        return method;
    }
};

TlsChannel::TlsChannel(Side side, const Secret& secret, View name, uint64_t records_per_key)
    : side_(side),
      key_(secret.derive("tls")),
      name_(name.begin(), name.end()),
      records_per_key_(records_per_key),
      ssl_(Hooks::context_of(side) ? SSL_new(Hooks::context_of(side)) : nullptr, SSL_free) {
    if (!ssl_) return;  // shake() reports it
    static BIO_METHOD* const method = Hooks::new_method();
    BIO* bio = BIO_new(method);
    LFS_ASSERT(bio != nullptr);
    BIO_set_data(bio, this);
    BIO_set_init(bio, 1);
    SSL_set_bio(ssl_.get(), bio, bio);
    SSL_set_app_data(ssl_.get(), this);
    side == Side::dialler ? SSL_set_connect_state(ssl_.get()) : SSL_set_accept_state(ssl_.get());
}

// Ok if only bytes are missing. The thread's list of errors is left empty, as OpenSSL wants it.
Status TlsChannel::failure(int result) {
    if (SSL_get_error(ssl_.get(), result) == SSL_ERROR_WANT_READ) return ok_status();
    const char* reason = ERR_reason_error_string(ERR_peek_error());
    ERR_clear_error();
    return Status(Errc::protocol,
                  std::string("TLS: ") + (reason ? reason : "the connection was closed"));
}

Result<bool> TlsChannel::shake() {
    if (sealer_) return true;
    if (!ssl_) {
        return Status(
            Errc::protocol,
            "TLS: OpenSSL on this host must allow TLS 1.3 with X25519 or P-384; check openssl.cnf");
    }
    ERR_clear_error();
    if (const int result = SSL_do_handshake(ssl_.get()); result != 1) {
        LFS_TRY(failure(result));
        return false;
    }
    if (SSL_session_reused(ssl_.get()) != 1)
        return Status(Errc::protocol, "TLS: the peer did not use our key");
    LFS_TRY(start_records());
    return true;
}

// Without tickets, libssl has used neither traffic key.
Status TlsChannel::start_records() {
    const EVP_CIPHER* cipher =
        EVP_get_cipherbynid(SSL_CIPHER_get_cipher_nid(SSL_get_current_cipher(ssl_.get())));
    if (cipher == nullptr || !dialler_secret_ || !listener_secret_ ||
        SSL_has_pending(ssl_.get()) != 0)
        return Status(Errc::protocol, "TLS: the handshake has given no usable keys");
    const bool dials = side_ == Side::dialler;
    sealer_.emplace(cipher, dials ? *dialler_secret_ : *listener_secret_, records_per_key_);
    opener_.emplace(cipher, dials ? *listener_secret_ : *dialler_secret_);
    dialler_secret_.reset();
    listener_secret_.reset();
    ssl_.reset();
    return ok_status();
}

Result<size_t> TlsChannel::open(std::span<const MutableView> places) {
    if (has_failed_ || !opener_) return Status(Errc::protocol, "TLS: the connection has failed");
    Result<size_t> count = opener_->open(&given_, places);
    if (!count) has_failed_ = true;
    if (opener_->take_update_request()) update_requested_ = true;
    return count;
}

void TlsChannel::fetch_output(Bytes* out) {
    out->insert(out->end(), own_output_.begin(), own_output_.end());
    own_output_.clear();
}

Result<size_t> TlsChannel::seal_into(View plain, MutableView out) {
    if (has_failed_ || !sealer_) return Status(Errc::protocol, "TLS: cannot encrypt any more data");
    Result<size_t> count = sealer_->seal(plain, out, update_requested_.exchange(false));
    if (!count) has_failed_ = true;
    return count;
}

Status TlsChannel::seal(View plain, Bytes* out) {
    fetch_output(out);
    const size_t before = out->size();
    out->resize(before + RecordSealer::room_for(plain.size()));
    const Result<size_t> count = seal_into(plain, MutableView(*out).subspan(before));
    out->resize(before + (count ? *count : 0));
    return count.status();
}

}  // namespace lumeofs::auth
