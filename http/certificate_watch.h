// SPDX-License-Identifier: Apache-2.0
// CertificateWatch: follows the files of a certificate, so that a new one needs no restart.
// Unusable files are reported once, and the previous certificate stays in use.
// single-thread: main.
#pragma once

#include <optional>
#include <string>

#include "common/auth/certificate.h"

namespace lumeofs::http {

class CertificateWatch {
public:
    // Unless `is_required`, an absent certificate file means no TLS.
    CertificateWatch(std::string certificate_file, std::string key_file, bool is_required)
        : certificate_file_(std::move(certificate_file)),
          key_file_(std::move(key_file)),
          is_required_(is_required) {}

    bool has_changed();  // reads the files if they differ from the last call
    const std::optional<auth::Certificate>& current() const { return current_; }

private:
    const std::string certificate_file_, key_file_;
    const bool is_required_;
    std::optional<std::string> seen_;
    std::optional<auth::Certificate> current_;
};

}  // namespace lumeofs::http
