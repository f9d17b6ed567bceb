// SPDX-License-Identifier: Apache-2.0
#include "mirror/settings.h"

#include <fmt/format.h>
#include <pwd.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <fstream>

#include "common/base/text.h"
#include "common/config/addresses.h"
#include "common/env/subprocess.h"
#include "common/env/whole_file.h"

namespace lumeofs::mirror {

std::string Settings::file(std::string_view ending) const {
    return fmt::format("{}/mirror-{}.{}", etc, volume, ending);
}

// This program does not renew it: a metad does, or `lumeofs key renew`.
Status Settings::read_home_key() {
    const auto roles = {Role::metad, Role::admin};
    home_key_file = auth::choose_key_file(home_key_file, home, roles);
    if (home_key_file.empty()) return {};
    LFS_ASSIGN(const auth::Tokens tokens, auth::read_key_file(home_key_file, roles));
    const bool is_of_cluster = tokens[0].role == Role::metad;
    home_keys = std::make_shared<auth::TokenKeys>(
        is_of_cluster ? auth::Tokens{auth::ClusterKeys(tokens).token_for(Role::admin, {}, 0)}
                      : tokens);
    home_keys->save = [](const auth::Tokens&) { return Status(Errc::rofs); };
    return {};
}

bool Settings::enable_unit() const {
    const Result<pid_t> pid =
        start_subprocess({{"systemctl", "--quiet", "enable", "--now", "lumeofs-mirror@" + volume}});
    int status = 0;
    return pid && waitpid(*pid, &status, 0) == *pid && status == 0;
}

Status Settings::read() {
    const Result<std::string> text = read_whole_file(file("sites"));
    if (!text) {
        return Status(
            Errc::config,
            file("sites") +
                " is missing: run this on the host where `lumeofs mirror create` was run");
    }
    const std::vector<std::string> sites = content_lines(*text);
    if (sites.size() < 2)
        return Status(Errc::config, file("sites") + " must have one line of metads for each site");
    LFS_ASSIGN(home, parse_metads(sites[0]));
    LFS_ASSIGN(away, parse_metads(sites[1]));
    const std::string key = access(file("key").c_str(), F_OK) == 0 ? file("key") : "";
    LFS_ASSIGN(away_keys, auth::open_keyring<auth::TokenKeys>(key, {Role::client}));
    return read_home_key();
}

Status Settings::take(const std::string& own_metads, const std::string& token) {
    LFS_ASSIGN(home, parse_metads(own_metads));
    const size_t at = token.find('@');
    if (at != std::string::npos || token.starts_with("lfs1.")) {
        LFS_ASSIGN(const auth::Token key, auth::parse_token(auth::without_metads(token)));
        if (key.role != Role::client || at == std::string::npos)
            return Status(Errc::config,
                          "the whole line of `lumeofs token create --mirror` is expected");
        away_keys = std::make_shared<auth::TokenKeys>(auth::Tokens{key});
        away_keys->save = [](const auth::Tokens&) { return Status(Errc::rofs); };
    }
    LFS_ASSIGN(away, parse_metads(token.substr(at + 1)));
    if (mkdir(etc.c_str(), 0755) != 0 && access(etc.c_str(), W_OK) != 0)
        return Status(Errc::config,
                      etc + " cannot be written: run this as root, on the host of a metad");
    return read_home_key();
}

// The daemon runs as the user of the packages, if there is one.
Status Settings::write() const {
    if (!away_keys) unlink(file("key").c_str());
    if (away_keys) LFS_TRY(auth::write_key_file(file("key"), {away_keys->current()}));
    std::ofstream sites(file("sites"));
    sites << fmt::format("{}\n{}\n", fmt::join(home, ","), fmt::join(away, ",")) << std::flush;
    const passwd* user = etc == auth::kKeyDirectory ? getpwnam("lumeofs") : nullptr;
    bool is_good = sites.good();
    for (const std::string& path : {file("sites"), file(away_keys ? "key" : "sites")})
        is_good = is_good && (!user || lchown(path.c_str(), user->pw_uid, user->pw_gid) == 0);
    return is_good ? Status() : Status(Errc::io, file("sites") + " cannot be written");
}

std::string Settings::as_on_disk() const {
    std::string all;
    for (const std::string& path : {file("sites"), file("key"), home_key_file}) {
        struct stat one = {};
        if (stat(path.c_str(), &one) == 0) all += fmt::format("{} {} ", one.st_ino, one.st_mtime);
    }
    return all;
}

}  // namespace lumeofs::mirror
