// SPDX-License-Identifier: Apache-2.0
// `lumeofs certificate`: issues and installs the HTTPS certificate of a host. It needs no running
// cluster, and restarts nothing: lumeofs-http follows the file.
#include "common/auth/certificate.h"
#include "common/env/whole_file.h"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>

#include "cli/host.h"
#include "cli/ops/joining.h"
#include "cli/ops/ops.h"
#include "cli/process.h"
#include "common/auth/key_file.h"
#include "common/base/text.h"
#include "common/config/json_config.h"
#include "common/config/relaxed_json.h"
#include "common/env/daemon.h"

namespace lumeofs::cli {
namespace {

constexpr const char* kAuthorityFile = "/etc/lumeofs/https-ca.crt";
constexpr uint64_t kCertificateDaysMax = 36'500;

Status refuse_certificate(const std::string& why) { return Status(Errc::config, why); }

// Of the daemons that are configured on this host and have no certificate of their own.
Result<std::vector<std::string>> served_addresses() {
    std::vector<std::string> addresses;
    std::error_code error;
    for (std::filesystem::directory_iterator file(auth::kKeyDirectory, error), end;
         !error && file != end;
         file.increment(error)) {
        if (file->path().extension() != ".json") continue;
        LFS_ASSIGN(const std::string text, read_whole_file(file->path()));
        const Result<std::string> strict = to_strict_json(text);
        if (!strict) return strict.status().with_context(file->path().string());
        const Json config = Json::parse(*strict);
        if (!config["tls"].is_null()) {
            fmt::print(stderr,
                       "lumeofs: the \"tls\" setting in {} takes precedence\n",
                       file->path().string());
            continue;
        }
        for (const char* key : {"address", "vip_address"}) {
            const std::string address(trim(config[key].text()));
            if (!address.empty() && address != "none") addresses.push_back(address);
        }
    }
    if (!addresses.empty()) return addresses;
    return refuse_certificate(format(
        "no server in {} would use a certificate. For another host, give --print --names LIST",
        auth::kKeyDirectory));
}

Result<auth::Certificate> authority_of_cluster() {
    const std::string file = auth::key_file_of(Role::metad);
    if (access(file.c_str(), F_OK) != 0) {
        return refuse_certificate(
            "this host has no " + file +
            ". Run: ssh METAD lumeofs certificate --print --names ADDRESS_OF_THIS_HOST | lumeofs "
            "certificate --from -");
    }
    LFS_ASSIGN(const auth::Tokens keys, auth::read_key_file(file, {Role::metad}));
    return auth::derive_authority(keys[0]);
}

// The file appears complete and with its owner, since the daemons read it at any moment.
Status install_certificate(const std::string& pem) {
    LFS_TRY(make_configuration_directory(std::string(auth::kKeyDirectory)));
    std::string next = std::string(auth::kHostCertificateFile) + ".XXXXXX";
    const int fd = mkstemp(next.data());
    if (fd >= 0) give_to_daemons(next);
    const bool is_written = fd >= 0 && write(fd, pem.data(), pem.size()) == std::ssize(pem) &&
                            fsync(fd) == 0 && rename(next.c_str(), auth::kHostCertificateFile) == 0;
    const std::string why = is_written ? "" : std::strerror(errno);
    if (fd >= 0) close(fd);
    if (is_written) return ok_status();
    if (fd >= 0) unlink(next.c_str());
    return refuse_certificate(format("cannot write {}: {}", auth::kHostCertificateFile, why));
}

Result<Json> install_given(Call& call) {
    if (!call["print"].is_null() || !call["names"].is_null() || !call["days"].is_null())
        return refuse_certificate("--from takes none of --print, --names and --days");
    LFS_ASSIGN(const std::vector<std::string> addresses, served_addresses());
    const std::string file = call["from"].text() == "-" ? "/dev/stdin" : call["from"].text();
    LFS_ASSIGN(const std::string pem, read_whole_file(file, size_t{1} << 20));
    const Result<auth::Certificate> given = auth::parse_certificate(pem, pem);
    if (!given) return given.status().with_context(file);
    LFS_TRY(auth::check_not_expired(*given).with_context(file));
    LFS_TRY(install_certificate(pem));
    for (const std::string& address : addresses) {
        if (!auth::is_valid_for(*given, address))
            fmt::print(
                stderr, "lumeofs: the certificate lacks {}, which Prometheus uses\n", address);
    }
    return Json{{"file", auth::kHostCertificateFile},
                {"message",
                 format("Wrote {}. The servers of this host use it within a few seconds.",
                        auth::kHostCertificateFile)}};
}

// A renewal keeps the names and the lifetime that are not given again.
auth::CertificateTerms default_terms(bool is_for_this_host) {
    auth::CertificateTerms usual{{}, auth::kUsualCertificateDays};
    if (!is_for_this_host) return usual;
    const auto installed =
        auth::read_certificate(auth::kHostCertificateFile, auth::kHostCertificateFile);
    return installed ? auth::terms_of(*installed).value_or(usual) : usual;
}

bool write_authority(const auth::Certificate& authority) {
    return make_configuration_directory(std::string(auth::kKeyDirectory)).is_ok() &&
           write_whole_file(kAuthorityFile, authority.certificate) &&
           lchmod(kAuthorityFile, 0644) == 0;
}

Result<Json> issue_for_host(Call& call) {
    const bool prints = call["print"].flag();
    const auth::CertificateTerms earlier = default_terms(!prints);
    const uint64_t days =
        call["days"].is_null() ? static_cast<uint64_t>(earlier.days) : call["days"].number();
    if (days == 0 || days > kCertificateDaysMax)
        return refuse_certificate(format("--days must be from 1 to {}", kCertificateDaysMax));
    LFS_ASSIGN(const auth::Certificate authority, authority_of_cluster());
    std::vector<std::string> names;
    if (!prints) {
        LFS_ASSIGN(names, served_addresses());
        names.push_back(host_name());
    }
    if (call["names"].is_null())
        names.insert(names.end(), earlier.names.begin(), earlier.names.end());
    for (const std::string& name : list_items(call["names"])) names.push_back(name);
    if (names.empty()) return refuse_certificate("--print needs the other host's --names");
    std::ranges::sort(names);
    names.erase(std::unique(names.begin(), names.end()), names.end());
    LFS_ASSIGN(const auth::Certificate made,
               auth::issue_certificate(authority, names, static_cast<int>(days)));
    if (prints) {
        // If this host has a certificate, the file must keep verifying that one.
        if (access(auth::kHostCertificateFile, F_OK) != 0 || access(kAuthorityFile, F_OK) != 0) {
            if (!write_authority(authority))
                fmt::print(stderr, "lumeofs: cannot write {} for clients\n", kAuthorityFile);
        }
        return Json{{"message", trim(made.certificate + made.key)}};
    }
    if (!write_authority(authority))
        return refuse_certificate(format("cannot write {}: run as root", kAuthorityFile));
    LFS_TRY(install_certificate(made.certificate + made.key));
    return Json{{"file", auth::kHostCertificateFile},
                {"ca_file", kAuthorityFile},
                {"names", std::vector<Json>(names.begin(), names.end())},
                {"message",
                 format("Wrote {} for {}, valid for {}.\nThe servers of this host use it within a "
                        "few seconds. Clients verify it with {}.",
                        auth::kHostCertificateFile,
                        fmt::join(names, ", "),
                        count_text(days, "day"),
                        kAuthorityFile)}};
}

}  // namespace

Status fetch_certificate(Call& cluster, const std::string& address) {
    const std::vector<Json> names = {Json(address), Json(host_name())};
    const ApiAnswer made = cluster.ask({"POST", "/login/certificate", {{"names", names}}});
    if (!made.is_ok())
        return Status(Errc::unavailable, "cannot get a certificate: " + made.error_text());
    if (!write_authority({made.json["authority"].text(), ""}))
        return refuse_certificate(format("cannot write {}: run as root", kAuthorityFile));
    return install_certificate(made.json["pem"].text());
}

int give_certificate(Call& call) {
    auth::forbid_cores();
    const Result<Json> done = call["from"].is_null() ? issue_for_host(call) : install_given(call);
    if (done) return call.tell({200, *done}, own_message_text);
    fmt::print(stderr, "lumeofs: {}\n", printable(done.status().text()));
    return kExitConfig;
}

}  // namespace lumeofs::cli
