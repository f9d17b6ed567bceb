// SPDX-License-Identifier: Apache-2.0
#include "http/certificate_watch.h"

#include <fmt/format.h>
#include <sys/stat.h>

#include <utility>

#include "common/base/log.h"

namespace lumeofs::http {
namespace {

// "" if the file is absent.
std::string version_of_file(const std::string& path) {
    struct stat file = {};
    if (stat(path.c_str(), &file) != 0) return "";
    return fmt::format(
        "{} {} {}.{} ", file.st_ino, file.st_size, file.st_ctim.tv_sec, file.st_ctim.tv_nsec);
}

}  // namespace

bool CertificateWatch::has_changed() {
    const std::string version = version_of_file(certificate_file_) + version_of_file(key_file_);
    if (std::exchange(seen_, version) == version) return false;
    if (version.empty() && !is_required_) return std::exchange(current_, std::nullopt).has_value();
    Result<auth::Certificate> read = auth::read_certificate(certificate_file_, key_file_);
    if (read && current_) {
        if (const Status valid = auth::check_not_expired(*read); !valid.is_ok()) read = valid;
    }
    if (read) current_ = *read;
    if (!read) LFS_LOG(error, "the certificate is not used: {}", read.status().text());
    return read.is_ok();
}

}  // namespace lumeofs::http
