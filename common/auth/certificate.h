// SPDX-License-Identifier: Apache-2.0
// X.509 certificates for HTTPS, as PEM.
//
// The key of a cluster's certificate authority is derived from the cluster key, so every metad host
// issues certificates that one CA certificate verifies. That derivation must never change.
// Errors are Errc::config. Blocking; thread-safe.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "common/auth/token.h"
#include "common/base/result.h"

namespace lumeofs::auth {

// A certificate and its key. Daemons that have a key but no `tls` setting serve it.
inline constexpr const char* kHostCertificateFile = "/etc/lumeofs/https.pem";

inline constexpr int kUsualCertificateDays = 3'650;

struct Certificate {
    std::string certificate, key;
};

Result<Certificate> derive_authority(const Token& cluster_key);
// `names` are host names and IP addresses. The key is new.
Result<Certificate> issue_certificate(const Certificate& authority,
                                      const std::vector<std::string>& names,
                                      int days);
struct CertificateTerms {
    std::vector<std::string> names;
    int days = 0;
};
// The arguments of issue_certificate() for this one. Nothing if it has another origin.
std::optional<CertificateTerms> terms_of(const Certificate& certificate);
// Checks that the key belongs to the first certificate. Each text may contain both.
Result<Certificate> parse_certificate(const std::string& certificate, const std::string& key);
Result<Certificate> read_certificate(const std::string& certificate_file,
                                     const std::string& key_file);
bool is_valid_for(const Certificate& certificate, const std::string& host);
// The earliest of the chain.
Nanos expiry_of(const Certificate& certificate);  // wall clock; never 0
// Only the first of the chain: a client may have another path to its authority.
Status check_not_expired(const Certificate& certificate);

// Whether a daemon could start with these files. Each argument may be empty.
Status check_daemon_files(Role role,
                          const std::string& key_file,
                          const std::vector<std::string>& tls_files);

}  // namespace lumeofs::auth
