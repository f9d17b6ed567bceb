// SPDX-License-Identifier: Apache-2.0
#include "common/auth/certificate.h"

#include <arpa/inet.h>
#include <fmt/format.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <array>
#include <cctype>
#include <functional>
#include <memory>

#include "common/auth/key_file.h"
#include "common/base/log.h"
#include "common/base/words.h"
#include "common/env/posix_file_system.h"

namespace lumeofs::auth {
namespace {

using OwnedKey = std::unique_ptr<EVP_PKEY, decltype(&EVP_PKEY_free)>;
using OwnedX509 = std::unique_ptr<X509, decltype(&X509_free)>;
using OwnedBio = std::unique_ptr<BIO, decltype(&BIO_free)>;
using Extensions = std::vector<std::pair<int, std::string>>;

constexpr uint64_t kPemBytesMax = 1 << 20;
constexpr int kAuthorityDays = 36'500;
constexpr const char* kServerName = "LumeoFS server";

Status bad_certificate(const std::string& why) {
    ERR_clear_error();
    return Status(Errc::config, why);
}

// Without this, OpenSSL asks on the terminal.
int no_passphrase(char*, int, int, void*) { return -1; }

OwnedBio reader_of(const std::string& text) {
    return {BIO_new_mem_buf(text.data(), static_cast<int>(text.size())), BIO_free};
}

OwnedX509 x509_in(const std::string& pem) {
    return {PEM_read_bio_X509(reader_of(pem).get(), nullptr, no_passphrase, nullptr), X509_free};
}

OwnedKey private_key_in(const std::string& pem) {
    return {PEM_read_bio_PrivateKey(reader_of(pem).get(), nullptr, no_passphrase, nullptr),
            EVP_PKEY_free};
}

// Clamped: a certificate without an expiry names the year 9999.
Nanos nanos_of(const ASN1_TIME* when) {
    tm parts = {};
    const int64_t seconds = ASN1_TIME_to_tm(when, &parts) == 1 ? timegm(&parts) : 0;
    return std::clamp<int64_t>(seconds, 1, INT64_MAX / kSecond) * kSecond;
}

// "" if `write` fails.
std::string pem_by(const std::function<int(BIO*)>& write) {
    const OwnedBio bio(BIO_new(BIO_s_mem()), BIO_free);
    if (!bio || write(bio.get()) != 1) return "";
    std::string text(BIO_ctrl_pending(bio.get()), '\0');
    BIO_read(bio.get(), text.data(), static_cast<int>(text.size()));
    return text;
}

// An ECPrivateKey (RFC 5915) on P-256; OpenSSL computes its public part.
OwnedKey key_from_secret(const Secret& secret) {
    Bytes der = {0x30, 0x31, 0x02, 0x01, 0x01, 0x04, 0x20};
    const size_t scalar = der.size();
    der.insert(der.end(), secret.bytes().begin(), secret.bytes().end());
    der[scalar] &= 0x7f;  // below the order of the curve
    der.insert(der.end(), {0xa0, 0x0a, 0x06, 0x08, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x03, 0x01, 0x07});
    const uint8_t* at = der.data();
    return {d2i_PrivateKey(EVP_PKEY_EC, nullptr, &at, static_cast<long>(der.size())),
            EVP_PKEY_free};
}

std::string without_brackets(const std::string& host) {
    return host.starts_with('[') ? host.substr(1, host.size() - 2) : host;
}

bool is_ip_address(const std::string& host) {
    ASN1_OCTET_STRING* address = a2i_IPADDRESS(host.c_str());
    const bool is_address = address != nullptr;
    ASN1_OCTET_STRING_free(address);
    return is_address;
}

bool add_extensions(X509* made, X509* issuer, const Extensions& extensions) {
    X509V3_CTX context = {};
    X509V3_set_ctx(&context, issuer, made, nullptr, nullptr, 0);
    for (const auto& [id, value] : extensions) {
        X509_EXTENSION* extension = X509V3_EXT_conf_nid(nullptr, &context, id, value.c_str());
        const bool is_added = extension != nullptr && X509_add_ext(made, extension, -1) == 1;
        X509_EXTENSION_free(extension);
        if (!is_added) return false;
    }
    return true;
}

// Self-signed without `authority`. It is valid from yesterday, since clocks differ.
Result<Certificate> certify(const OwnedKey& key,
                            const std::string& name,
                            int days,
                            const Extensions& extensions,
                            const Certificate* authority) {
    const OwnedX509 owned(X509_new(), X509_free);
    const OwnedX509 above = x509_in(authority ? authority->certificate : "");
    const OwnedKey above_key = private_key_in(authority ? authority->key : "");
    X509* const made = owned.get();
    X509* const issuer = authority ? above.get() : made;
    EVP_PKEY* const signer = authority ? above_key.get() : key.get();
    uint64_t serial = 0;
    fill_randomly({reinterpret_cast<uint8_t*>(&serial), sizeof serial});
    const auto* common_name = reinterpret_cast<const uint8_t*>(name.c_str());
    const bool is_made =
        key && made && issuer && signer && X509_set_version(made, X509_VERSION_3) == 1 &&
        ASN1_INTEGER_set_uint64(X509_get_serialNumber(made), serial | 1) == 1 &&
        X509_time_adj_ex(X509_getm_notBefore(made), -1, 0, nullptr) != nullptr &&
        X509_time_adj_ex(X509_getm_notAfter(made), days, 0, nullptr) != nullptr &&
        X509_NAME_add_entry_by_txt(
            X509_get_subject_name(made), "CN", MBSTRING_UTF8, common_name, -1, -1, 0) == 1 &&
        X509_set_issuer_name(made, X509_get_subject_name(issuer)) == 1 &&
        X509_set_pubkey(made, key.get()) == 1 && add_extensions(made, issuer, extensions) &&
        X509_sign(made, signer, EVP_sha256()) > 0;
    if (!is_made) {
        const char* reason = ERR_reason_error_string(ERR_peek_last_error());
        return bad_certificate(
            fmt::format("cannot create a certificate: {}", reason ? reason : "OpenSSL failed"));
    }
    const auto write_key = [&key](BIO* to) {
        return PEM_write_bio_PrivateKey(to, key.get(), nullptr, nullptr, 0, nullptr, nullptr);
    };
    return parse_certificate(pem_by([made](BIO* to) { return PEM_write_bio_X509(to, made); }),
                             pem_by(write_key));
}

Result<std::string> read_pem_file(const std::string& path) {
    PosixFileSystem fs;
    const Result<Bytes> bytes = read_file(fs, path, kPemBytesMax);
    if (bytes) return std::string(as_text(*bytes));
    return bad_certificate(fmt::format("{} cannot be read: {}", path, errc_text(bytes.code())));
}

}  // namespace

Result<Certificate> derive_authority(const Token& cluster_key) {
    return certify(key_from_secret(cluster_key.secret.derive("certificate authority")),
                   fmt::format("LumeoFS {:016x}{:016x} CA {}",
                               cluster_key.cluster_id_high,
                               cluster_key.cluster_id_low,
                               cluster_key.generation),
                   kAuthorityDays,
                   {{NID_basic_constraints, "critical,CA:TRUE,pathlen:0"},
                    {NID_key_usage, "critical,keyCertSign"},
                    {NID_subject_key_identifier, "hash"}},
                   nullptr);
}

Result<Certificate> issue_certificate(const Certificate& authority,
                                      const std::vector<std::string>& names,
                                      int days) {
    std::vector<std::string> entries;
    for (const std::string& name : names) {
        const std::string host = without_brackets(name);
        const bool is_address = is_ip_address(host);
        const auto is_plain = [](uint8_t c) {
            return std::isalnum(c) != 0 || c == '-' || c == '.' || c == '_';
        };
        if (!is_address && (host.empty() || !std::ranges::all_of(host, is_plain)))
            return bad_certificate("'" + name + "' is neither a host name nor an IP address");
        entries.push_back((is_address ? "IP:" : "DNS:") + host);
    }
    return certify(OwnedKey(EVP_PKEY_Q_keygen(nullptr, nullptr, "EC", "P-256"), EVP_PKEY_free),
                   kServerName,
                   days,
                   {{NID_basic_constraints, "critical,CA:FALSE"},
                    {NID_key_usage, "critical,digitalSignature"},
                    {NID_ext_key_usage, "serverAuth"},
                    {NID_authority_key_identifier, "keyid"},
                    {NID_subject_alt_name, fmt::format("{}", fmt::join(entries, ","))}},
                   &authority);
}

std::optional<CertificateTerms> terms_of(const Certificate& certificate) {
    const OwnedX509 first = x509_in(certificate.certificate);
    std::array<char, 64> text = {};
    CertificateTerms terms;
    int seconds = 0;
    if (!first ||
        X509_NAME_get_text_by_NID(
            X509_get_subject_name(first.get()), NID_commonName, text.data(), text.size()) < 0 ||
        std::string_view(text.data()) != kServerName ||
        ASN1_TIME_diff(&terms.days,
                       &seconds,
                       X509_get0_notBefore(first.get()),
                       X509_get0_notAfter(first.get())) != 1)
        return std::nullopt;
    terms.days = std::max(terms.days - 1, 1);  // it was valid from the day before
    const std::unique_ptr<GENERAL_NAMES, decltype(&GENERAL_NAMES_free)> names(
        static_cast<GENERAL_NAMES*>(
            X509_get_ext_d2i(first.get(), NID_subject_alt_name, nullptr, nullptr)),
        GENERAL_NAMES_free);
    for (int i = 0; i < sk_GENERAL_NAME_num(names.get()); ++i) {
        int type = 0;
        const auto* value = static_cast<const ASN1_STRING*>(
            GENERAL_NAME_get0_value(sk_GENERAL_NAME_value(names.get(), i), &type));
        if (type != GEN_DNS && type != GEN_IPADD) continue;
        const View bytes(ASN1_STRING_get0_data(value),
                         static_cast<size_t>(ASN1_STRING_length(value)));
        if (type == GEN_DNS) {
            terms.names.emplace_back(as_text(bytes));
        } else if (bytes.size() == sizeof(in_addr) || bytes.size() == sizeof(in6_addr)) {
            const int family = bytes.size() == sizeof(in_addr) ? AF_INET : AF_INET6;
            terms.names.emplace_back(inet_ntop(family, bytes.data(), text.data(), text.size()));
        }
    }
    return terms;
}

Result<Certificate> parse_certificate(const std::string& certificate, const std::string& key) {
    const OwnedX509 first = x509_in(certificate);
    if (!first) return bad_certificate("there is no certificate in PEM format");
    const OwnedKey private_key = private_key_in(key);
    if (!private_key) return bad_certificate("there is no unencrypted private key in PEM format");
    if (X509_check_private_key(first.get(), private_key.get()) != 1)
        return bad_certificate("the private key does not belong to the certificate");
    ERR_clear_error();
    return Certificate{certificate, key};
}

Result<Certificate> read_certificate(const std::string& certificate_file,
                                     const std::string& key_file) {
    LFS_ASSIGN(const std::string certificate, read_pem_file(certificate_file));
    LFS_ASSIGN(const std::string key, read_pem_file(key_file));
    Result<Certificate> parsed = parse_certificate(certificate, key);
    if (parsed) return parsed;
    return parsed.status().with_context(
        certificate_file == key_file ? key_file : certificate_file + " and " + key_file);
}

bool is_valid_for(const Certificate& certificate, const std::string& host) {
    const OwnedX509 first = x509_in(certificate.certificate);
    const std::string bare = without_brackets(host);
    if (!first) return false;
    if (is_ip_address(bare)) return X509_check_ip_asc(first.get(), bare.c_str(), 0) == 1;
    return X509_check_host(first.get(), bare.c_str(), bare.size(), 0, nullptr) == 1;
}

Nanos expiry_of(const Certificate& certificate) {
    const OwnedBio chain = reader_of(certificate.certificate);
    std::optional<Nanos> earliest;
    while (const OwnedX509 one{PEM_read_bio_X509(chain.get(), nullptr, no_passphrase, nullptr),
                               X509_free})
        earliest = std::min(earliest.value_or(INT64_MAX), nanos_of(X509_get0_notAfter(one.get())));
    ERR_clear_error();  // the end of the text
    return earliest.value_or(kSecond);
}

Status check_not_expired(const Certificate& certificate) {
    const OwnedX509 first = x509_in(certificate.certificate);
    if (!first) return bad_certificate("there is no certificate in PEM format");
    if (X509_cmp_current_time(X509_get0_notAfter(first.get())) <= 0)
        return bad_certificate("the certificate expired on " +
                               date_text(nanos_of(X509_get0_notAfter(first.get()))));
    return ok_status();
}

Status check_daemon_files(Role role,
                          const std::string& key_file,
                          const std::vector<std::string>& tls_files) {
    if (!key_file.empty()) LFS_TRY(read_key_file(key_file, {role}));
    if (tls_files.empty()) return ok_status();
    LFS_ASSIGN(const Certificate read, read_certificate(tls_files[0], tls_files[1]));
    // An expired certificate must not keep the file system down.
    if (const Status valid = check_not_expired(read); !valid.is_ok())
        LFS_LOG(warn, "{}: {}", tls_files[0], valid.text());
    return ok_status();
}

}  // namespace lumeofs::auth
