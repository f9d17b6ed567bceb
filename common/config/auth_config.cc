// SPDX-License-Identifier: Apache-2.0
#include "common/config/auth_config.h"

#include <fmt/format.h>

#include "common/base/network.h"

namespace lumeofs {
namespace {

std::string path_in(JsonConfig& json, std::string_view key, const std::string& usual) {
    const std::string path = usual.empty() ? json.required_text(key) : json.text(key, usual);
    if (!path.starts_with('/')) json.refuse(key, "an absolute path");
    return path;
}

}  // namespace

Status AuthConfig::explained(const Status& why, std::string_view cure) const {
    if (unsaid.empty()) return why;
    return Status(
        Errc::config,
        fmt::format(
            "\"address\" is {}, which other hosts can reach, but there is no key: {}. Create one: "
            "{}   (to disable authentication: \"auth\": {{\"mode\": \"none\"}})",
            unsaid,
            why.text(),
            cure));
}

AuthConfig read_auth(JsonConfig& json, const std::string& address, const std::string& usual_file) {
    AuthConfig config;
    JsonConfig auth = json.section("auth");
    const bool is_reached = !is_loopback(address + ":0");
    const bool is_said = auth.has("mode") || auth.has("key_file");
    const bool usually = is_reached || auth.has("key_file");
    const bool has_key = auth.choice("mode", usually ? "key" : "none", {"none", "key"}) == "key";
    const std::string file = path_in(auth, "key_file", usual_file);
    config.optional = auth.flag("optional", false);
    config.is_open = is_reached && (!has_key || config.optional);
    if (has_key) config.key_file = file;
    if (has_key && !is_said) config.unsaid = address;
    if (json.has("tls")) {
        JsonConfig tls = json.section("tls");
        config.tls_files = {path_in(tls, "cert_file", ""), path_in(tls, "key_file", "")};
        if (tls.has("ca_file")) tls.refuse("ca_file", "omitted: clients authenticate with tokens");
    }
    return config;
}

}  // namespace lumeofs
