// SPDX-License-Identifier: Apache-2.0
#include "common/auth/tls_channel.h"

#include <openssl/err.h>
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
        Bytes& out = *of(bio).output_;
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
        SSL_CTX_set_mode(context, SSL_MODE_RELEASE_BUFFERS);  // most connections are idle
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
    : key_(secret.derive("tls")),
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
    has_failed_ = true;
    const char* reason = ERR_reason_error_string(ERR_peek_error());
    ERR_clear_error();
    return Status(Errc::protocol,
                  std::string("TLS: ") + (reason ? reason : "the connection was closed"));
}

Result<bool> TlsChannel::shake() {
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
    return true;
}

Result<size_t> TlsChannel::open(MutableView place) {
    const std::lock_guard lock(mutex_);
    if (has_failed_) return Status(Errc::protocol, "TLS: the connection has failed");
    size_t count = 0;
    // To find nothing costs libssl almost as much as a small record.
    if (given_.empty() && SSL_has_pending(ssl_.get()) == 0) return count;
    ERR_clear_error();
    if (const int result = SSL_read_ex(ssl_.get(), place.data(), place.size(), &count); result != 1)
        LFS_TRY(failure(result));
    return count;
}

void TlsChannel::fetch_output(Bytes* out) {
    const std::lock_guard lock(mutex_);
    out->insert(out->end(), own_output_.begin(), own_output_.end());
    own_output_.clear();
}

Status TlsChannel::seal(View plain, Bytes* out) {
    fetch_output(out);
    for (size_t count = 0; !plain.empty(); plain = plain.subspan(count)) {
        const std::lock_guard lock(mutex_);
        if (!has_failed_ && records_++ == records_per_key_) {
            records_ = 1;
            has_failed_ = SSL_key_update(ssl_.get(), SSL_KEY_UPDATE_NOT_REQUESTED) != 1;
        }
        output_ = out;
        has_failed_ =
            has_failed_ ||
            SSL_write_ex(ssl_.get(), plain.data(), std::min(plain.size(), kRecordBytes), &count) !=
                1;
        output_ = &own_output_;
        if (has_failed_) {
            ERR_clear_error();
            return Status(Errc::protocol, "TLS: cannot encrypt any more data");
        }
    }
    return ok_status();
}

}  // namespace lumeofs::auth
