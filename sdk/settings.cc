// SPDX-License-Identifier: Apache-2.0
#include "sdk/settings.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <filesystem>

#include "common/auth/key_file.h"
#include "common/base/quantities.h"
#include "common/base/text.h"
#include "common/config/addresses.h"
#include "common/env/daemon.h"
#include "common/env/local_address.h"

namespace lumeofs::sdk {
namespace {

constexpr uint64_t kTimeoutSecondsMax = 86'400;
constexpr size_t kGroupsMax = 1'024;  // as of a mount

Status take_source(const char* text, client::ClientOptions* options) {
    if (text == nullptr)
        return Status(Errc::inval,
                      fmt::format("source is null; {} is expected", Source::kExpected));
    LFS_ASSIGN(Source source, parse_source(text));
    if (source.path.size() >= kMaxPathBytes) return Status(Errc::nametoolong);
    options->metads = std::move(source.metads);
    options->volume = source.volume;
    options->subdir = source.path;
    return ok_status();
}

Status take_option(std::string_view option, Settings* settings) {
    const size_t sign = option.find('=');
    const std::string_view name = option.substr(0, sign);
    const std::string_view value = sign == option.npos ? "" : option.substr(sign + 1);
    const Result<uint64_t> parsed = parse_duration_in(value, kSecond);
    const uint64_t seconds = parsed ? *parsed : UINT64_MAX;
    if ((name != "timeout" && name != "connect_timeout") || seconds > kTimeoutSecondsMax) {
        return Status(Errc::inval,
                      fmt::format("option '{}': timeout=SECONDS or connect_timeout=SECONDS is "
                                  "expected, with 0 to {} seconds",
                                  option,
                                  kTimeoutSecondsMax));
    }
    const Nanos time = static_cast<Nanos>(seconds) * kSecond;
    if (name == "connect_timeout") {
        settings->connect_timeout = time;
    } else {
        settings->client.soft = time != 0;
        settings->client.timeo = time;
    }
    return ok_status();
}

// As a mount does, it renews its file at a rotation.
Status take_key(const char* named, client::ClientOptions* options) {
    const std::initializer_list<Role> roles = {Role::client, Role::admin};
    const std::string chosen = auth::choose_key_file(named ? named : "", options->metads, roles);
    if (chosen.empty()) return ok_status();
    std::error_code error;
    const std::string path = std::filesystem::absolute(chosen, error);
    if (error) return Status(Errc::acces, chosen + ": " + error.message());
    Result<auth::Tokens> tokens = auth::read_key_file_as_guest(path, roles);
    if (!tokens) return Status(Errc::acces, tokens.status().text());
    options->keys = std::make_shared<auth::TokenKeys>(std::move(*tokens));
    options->keys->save = [path](const auth::Tokens& renewed) {
        return auth::write_key_file(path, renewed);
    };
    return ok_status();
}

// umask(2) tells it only by changing it, under the feet of other threads.
uint32_t own_umask() {
    unsigned mask = 022;
    FILE* status = std::fopen("/proc/thread-self/status", "re");
    if (status == nullptr) return mask;
    char line[256];
    while (std::fgets(line, sizeof line, status) && std::sscanf(line, "Umask: %o", &mask) != 1) {
    }
    std::fclose(status);
    return mask;
}

client::Caller this_process() {
    client::Caller caller{geteuid(), getegid(), own_umask(), getpid()};
    const int room = std::max(getgroups(0, nullptr), 0);
    caller.groups.resize(static_cast<size_t>(room));
    const int count = std::clamp(getgroups(room, caller.groups.data()), 0, room);
    caller.groups.resize(std::min(static_cast<size_t>(count), kGroupsMax));
    return caller;
}

}  // namespace

Result<Settings> settings_of(const char* source, const char* key_file, const char* options) {
    Settings settings;
    LFS_TRY(take_source(source, &settings.client));
    for (std::string_view rest = options ? options : ""; !rest.empty();) {
        LFS_TRY(take_option(take_until(rest, ','), &settings));
    }
    LFS_TRY(take_key(key_file, &settings.client));
    settings.caller = this_process();
    settings.client.host = host_name();
    settings.client.identify = own_process_identity;
    settings.client.is_local = is_local_address;
    settings.client.mount_path =
        fmt::format("liblumeofs:{:.64}[{}]", program_invocation_short_name, getpid());
    return settings;
}

}  // namespace lumeofs::sdk
