// SPDX-License-Identifier: Apache-2.0
#include "common/auth/key_file.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <sstream>

#include "common/auth/local_cluster.h"
#include "common/base/network.h"
#include "common/base/text.h"
#include "common/env/posix_file_system.h"
#include "common/wire/frame.h"

namespace lumeofs::auth {
namespace {

constexpr uint64_t kKeyFileBytesMax = 1 << 20;

Status wrong_file(const std::string& path, std::string_view what) {
    return Status(Errc::config, fmt::format("{} {}", path, what));
}

Result<std::string> read_private_file(const std::string& path) {
    struct stat info = {};
    if (stat(path.c_str(), &info) != 0 || access(path.c_str(), R_OK) != 0)
        return wrong_file(path, fmt::format("cannot be read: {}", std::strerror(errno)));
    if (!S_ISREG(info.st_mode)) return wrong_file(path, "is not a regular file");
    if ((info.st_mode & 077) != 0) {
        const mode_t mode = info.st_mode & 07777;
        return wrong_file(path,
                          fmt::format("can be read by others ({:04o}): chmod 600 {}", mode, path));
    }
    PosixFileSystem fs;
    const Result<Bytes> bytes = read_file(fs, path, kKeyFileBytesMax);
    if (!bytes) return wrong_file(path, "cannot be read: " + bytes.status().to_string());
    return std::string(as_text(*bytes));
}

// A metad cannot write root's key files. So whoever can read the cluster key renews such a file
// when its generation is retired. A revoked key stays revoked, since it keeps its ID.
Tokens renewed_from_cluster_key(const std::string& path, const Tokens& tokens) {
    const Token& key = tokens.front();
    const bool is_idle =
        key.role == Role::client || key.role == Role::admin || key.role == Role::metrics;
    if (!is_idle || path != key_file_of(key.role)) return tokens;
    const Result<Tokens> held = read_key_file_as_guest(key_file_of(Role::metad), {Role::metad});
    if (!held) return tokens;
    const ClusterKeys cluster(*held);
    const Token renewed = cluster.token_for(key.role, {}, key.id);
    if (renewed.cluster_id_high != key.cluster_id_high ||
        renewed.cluster_id_low != key.cluster_id_low ||
        key.generation >= cluster.oldest().generation)
        return tokens;
    ignore(write_key_file(path, {renewed}), "the next reader derives it again");
    return {renewed};
}

}  // namespace

std::string key_file_of(Role role, std::string_view directory) {
    return fmt::format("{}/{}.key", directory, role == Role::metad ? "cluster" : role_name(role));
}

void forbid_cores() {
    const rlimit none = {0, 0};
    setrlimit(RLIMIT_CORE, &none);
    prctl(PR_SET_DUMPABLE, 0);
}

Result<Tokens> read_key_file(const std::string& path, std::initializer_list<Role> roles) {
    forbid_cores();
    return read_key_file_as_guest(path, roles);
}

Result<Tokens> read_key_file_as_guest(const std::string& path, std::initializer_list<Role> roles) {
    LFS_ASSIGN(const std::string text, read_private_file(path));
    std::istringstream words(fmt::format("{}", fmt::join(content_lines(text), " ")));
    std::optional<ClusterKeys> all;  // it takes generations of one key only
    for (std::string word; words >> word;) {
        const Result<Token> token = parse_token(without_metads(word));
        if (!token) return token.status().with_context(path);
        if (!all) all.emplace(Tokens{*token});
        if (!all->hold(*token).is_ok()) return wrong_file(path, "has two different keys: keep one");
    }
    if (!all) return wrong_file(path, "is empty: a key is one line that begins with lfs1.");
    const Token& key = all->current();
    if (std::ranges::count(roles, key.role) != 0)
        return renewed_from_cluster_key(path, all->tokens());
    const Role wanted = *roles.begin();
    return wrong_file(
        path,
        fmt::format("has key {} with the role {}, but the role {} is required: {}",
                    key.id,
                    role_name(key.role),
                    role_name(wanted),
                    key.role == Role::join
                        ? "give that token to lumeofs join"
                        : fmt::format("lumeofs token create --role {}", role_name(wanted))));
}

// Several programs may renew one file at once. It keeps its owner, and a link to it stays one.
Status rewrite_key_file(const std::string& path, const Tokens& tokens) {
    const Result<Tokens> there = read_key_file_as_guest(path, {tokens[0].role});
    if (there && there->front().id != tokens[0].id)
        return wrong_file(path, "holds another key now: run `lumeofs upgrade mount`, or restart");
    return write_key_file(path, tokens);
}

Status write_key_file(const std::string& path, const Tokens& tokens) {
    std::string text;
    for (const Token& token : tokens) text += token_line(token) + "\n";
    const std::unique_ptr<char, void (*)(void*)> real(realpath(path.c_str(), nullptr), std::free);
    const std::string file = real ? real.get() : path;
    std::string next = file + ".XXXXXX";
    const int fd = mkostemp(next.data(), O_CLOEXEC);
    struct stat old = {};
    const bool is_written =
        fd >= 0 && (stat(file.c_str(), &old) != 0 || fchown(fd, old.st_uid, gid_t(-1)) == 0) &&
        write(fd, text.data(), text.size()) == std::ssize(text) && fsync(fd) == 0 &&
        rename(next.c_str(), file.c_str()) == 0;
    const int error = errno;
    if (fd >= 0) close(fd);
    if (is_written) return PosixFileSystem().sync_dir(parent_dir(file));
    if (fd >= 0) unlink(next.c_str());
    return wrong_file(path, fmt::format("cannot be written: {}", std::strerror(error)));
}

std::string choose_key_file(const std::string& named,
                            const std::vector<std::string>& metads,
                            std::initializer_list<Role> roles) {
    if (!named.empty()) return named == "none" ? "" : named;
    if (std::ranges::all_of(metads, is_loopback))
        return local_cluster_key(metads,
                                 *roles.begin() == Role::client ? "mount.key" : "admin.key");
    for (Role role : roles) {
        if (access(key_file_of(role).c_str(), F_OK) == 0) return key_file_of(role);
    }
    return "";
}

}  // namespace lumeofs::auth
