// SPDX-License-Identifier: Apache-2.0
#include "s3/options.h"

#include <fmt/format.h>
#include <sys/stat.h>

#include "common/auth/certificate.h"
#include "common/base/quantities.h"
#include "common/base/text.h"
#include "common/base/version.h"
#include "common/base/words.h"
#include "common/config/addresses.h"
#include "common/env/daemon.h"
#include "common/env/whole_file.h"
#include "s3/cors.h"
#include "s3/keys/credentials_file.h"
#include "s3/protocol/encoding.h"

namespace lumeofs::s3 {
namespace {

constexpr uint64_t kBufferBytesPerKey = uint64_t{64} << 20;
constexpr size_t kOptionFileBytesMax = size_t{64} * 1024;

Status invalid_option(std::string_view option, std::string_view value, std::string_view expected) {
    return {Errc::config, fmt::format("{} must be {}, not '{}'", option, expected, excerpt(value))};
}

Result<std::vector<std::string>> read_metads(const CommandLine& given) {
    if (given.has("--metads")) return parse_metads(given["--metads"]);
    const Result<std::string> text = read_whole_file("/etc/lumeofs/metads", kOptionFileBytesMax);
    if (!text) return text.status().with_context("name the metadata servers with --metads");
    return parse_metads_file(*text);
}

Status read_credentials(const std::string& path, AccessKeys::Options* keys) {
    LFS_ASSIGN(const std::string text, read_whole_file(path, kOptionFileBytesMax));
    struct stat file = {};
    if (stat(path.c_str(), &file) != 0 || (file.st_mode & S_IRWXO) != 0)
        return {Errc::config, "other users can access the secret: chmod 600 " + shell_word(path)};
    const Result<FixedCredentials> found = parse_credentials(text);
    if (!found) return found.status().with_context(shell_word(path));
    keys->fixed_id = found->id;
    keys->fixed_secret = found->secret;
    return {};
}

Result<AccessKeys::Options> read_cluster_options(const CommandLine& given) {
    AccessKeys::Options keys;
    LFS_ASSIGN(keys.client.metads, read_metads(given));
    keys.client.host = host_name();
    keys.client.identify = own_process_identity;
    keys.client.soft = true;
    keys.client.timeo = 30 * kSecond;  // clients give up after 60 s
    keys.client.dirty_limit = keys.client.cache_limit = kBufferBytesPerKey;
    keys.client.metadata_cache_limit = kBufferBytesPerKey;
    if (!given.has("--credentials")) {
        keys.key_file = given.value_or("--key", "/var/lib/lumeofs-s3/gateway.key");
    } else if (given.has("--key")) {
        return Status(Errc::config, "--key and --credentials exclude each other");
    } else {
        LFS_TRY(read_credentials(given["--credentials"], &keys));
    }
    return keys;
}

Status read_listener(const CommandLine& given, Options* options) {
    const std::string address = given.value_or("--listen", "127.0.0.1:9400");
    const uint64_t port = parse_number(port_of(address)).value_or(0);
    options->host = host_of(address);
    options->port = static_cast<uint16_t>(port);
    if (options->host.empty() || port == 0 || port > UINT16_MAX)
        return invalid_option("--listen", address, "HOST:PORT");
    const bool has_certificate = given.has("--certificate");
    if (given.has("--certificate-key") && !has_certificate)
        return {Errc::config, "--certificate-key needs --certificate"};
    if (given.has("--plain-http") && has_certificate)
        return {Errc::config, "--plain-http and --certificate exclude each other"};
    if (given.has("--plain-http") || (is_loopback(address) && !has_certificate)) return {};
    if (!has_certificate)
        return {Errc::config, "serving other hosts needs --certificate or --plain-http"};
    options->certificate_file = given["--certificate"];
    options->certificate_key_file = given.value_or("--certificate-key", options->certificate_file);
    return auth::read_certificate(options->certificate_file, options->certificate_key_file)
        .status();
}

bool is_dns_name(std::string_view name) {
    return !name.empty() && !name.starts_with('.') &&
           name.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789.-") == name.npos;
}

Status read_request_rules(const CommandLine& given, Options* options) {
    for (const std::string& list : given.all("--cors-origin")) {
        for (const std::string_view text : split(list, ',')) {
            const std::optional<std::string> pattern = parse_origin_pattern(text);
            if (!pattern)
                return invalid_option(
                    "--cors-origin",
                    text,
                    "*, or like https://app.example.org or https://*.example.org");
            options->cors_origins.push_back(*pattern);
        }
    }
    for (const std::string& list : given.all("--list-public")) {
        for (const std::string_view name : split(list, ',')) {
            if (!store::is_bucket_name(name))
                return invalid_option("--list-public", name, "the name of a bucket");
            if (name == "health" || name == "metrics")
                return {Errc::config, fmt::format("--list-public: /{} is for monitoring", name)};
            options->listed_buckets.emplace_back(name);
        }
    }
    for (const std::string& text : given.all("--ignore-header")) {
        const std::string& name = options->ignored_headers.emplace_back(lower_case(text));
        if (!name.starts_with("x-amz-") || !is_header_name(name) || name.ends_with('*'))
            return invalid_option("--ignore-header", text, "the name of one x-amz-* header");
        // Without one of these, a request would store other data than its client means.
        if (name.starts_with("x-amz-copy-source") || name == "x-amz-write-offset-bytes" ||
            name == "x-amz-rename-source")
            return {Errc::config, "ignoring " + name + " would destroy data"};
    }
    return {};
}

}  // namespace

std::string Options::url() const {
    return fmt::format("{}://{}:{}", certificate_file.empty() ? "http" : "https", host, port);
}

CommandSyntax command_syntax() {
    return {"lumeofs-s3",
            "Serve the files of a LumeoFS cluster through the S3 API.",
            {{"--metads=LIST", "Metadata servers (default: those in /etc/lumeofs/metads)"},
             {"--key=FILE", "Gateway key (default: /var/lib/lumeofs-s3/gateway.key)"},
             {"--credentials=FILE", "The only access key, for a cluster without authentication"},
             {"--listen=ADDRESS", "HOST:PORT to serve (default: 127.0.0.1:9400)"},
             {"--certificate=FILE", "Serve HTTPS with this PEM file"},
             {"--certificate-key=FILE", "Its private key, if that is a separate file"},
             {"--plain-http", "Serve other hosts without TLS"},
             {"--domain=NAME", "Accept BUCKET.NAME as a host name; may be repeated"},
             {"--cors-origin=URL", "Web pages of this origin may send requests; may be repeated"},
             {"--list-public=BUCKET", "Anybody may list this public bucket; may be repeated"},
             {"--ignore-header=NAME", "Ignore this unsupported x-amz-* header; may be repeated"},
             {"--region=NAME", "Region to report (default: us-east-1)"},
             {"--upload-expiry=TIME", "Abort multipart uploads idle for this long (default: 7d)"},
             {"--metrics-from=NETWORK", "May read /metrics; may be repeated (default: loopback)"},
             {"--log-requests", "Log every request, not only server errors"}},
            project_version()};
}

Result<Options> read_options(const CommandLine& given) {
    Options options;
    LFS_TRY(read_listener(given, &options));
    LFS_TRY(read_request_rules(given, &options));
    for (const std::string& domain : given.all("--domain")) {
        if (!is_dns_name(options.domains.emplace_back(lower_case(domain))))
            return invalid_option("--domain", domain, "a host name such as s3.example.org");
    }
    options.region = given.value_or("--region", "us-east-1");
    if (!is_dns_name(options.region))
        return invalid_option("--region", options.region, "a name such as us-east-1");
    std::vector<std::string> networks = given.all("--metrics-from");
    if (networks.empty()) networks = {"127.0.0.0/8", "::1"};
    for (const std::string& text : networks) {
        const std::optional<Network> network = Network::parse(text);
        if (!network) return invalid_option("--metrics-from", text, Network::kExpected);
        options.metrics_networks.push_back(*network);
    }
    const Result<Nanos> expiry = parse_duration(given.value_or("--upload-expiry", "7d"));
    if (!expiry || *expiry < kSecond)
        return invalid_option(
            "--upload-expiry", given["--upload-expiry"], "a time such as 12h or 7d");
    options.upload_expiry = *expiry;
    options.logs_requests = given.has("--log-requests");
    LFS_ASSIGN(options.keys, read_cluster_options(given));
    return options;
}

}  // namespace lumeofs::s3
