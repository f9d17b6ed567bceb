// SPDX-License-Identifier: Apache-2.0
// Key files: one token on each line, the one in use first. Only their owner may read them.
// Blocking; thread-safe.
#pragma once

#include <initializer_list>

#include "common/auth/keyrings.h"

namespace lumeofs::auth {

inline constexpr std::string_view kKeyDirectory = "/etc/lumeofs";
// cluster.key for a metad, else ROLE.key.
std::string key_file_of(Role role, std::string_view directory = kKeyDirectory);

// The key must be of one of these roles. From then on this process leaves no core, and no other
// program of its user can look into it. Errors are Errc::config, and say what to do.
// On a metad host, a retired client.key, admin.key or metrics.key in kKeyDirectory is renewed.
Result<Tokens> read_key_file(const std::string& path, std::initializer_list<Role> roles);
// The same for a library: the process is another's, and stays as it is.
Result<Tokens> read_key_file_as_guest(const std::string& path, std::initializer_list<Role> roles);
// Old or new after a crash, never a mixture.
Status write_key_file(const std::string& path, const Tokens& tokens);
// The same, but it refuses if another key has replaced this one in the file.
Status rewrite_key_file(const std::string& path, const Tokens& tokens);
void forbid_cores();

// A keyring that renews its file; null without a path. `more` go to its constructor.
template <typename Ring, typename... More>
Result<std::shared_ptr<Ring>> open_keyring(const std::string& path,
                                           std::initializer_list<Role> roles,
                                           More... more) {
    if (path.empty()) return std::shared_ptr<Ring>();
    LFS_ASSIGN(Tokens tokens, read_key_file(path, roles));
    const auto ring = std::make_shared<Ring>(std::move(tokens), more...);
    ring->save = [path](const Tokens& renewed) { return rewrite_key_file(path, renewed); };
    return ring;
}

// The file with which a person or a mount calls these metads; "": in clear. `named` goes first, and
// may be "none". On loopback it is that of the caller's local cluster (local_cluster.h), if any.
// Else it is the first of these roles that this host has.
std::string choose_key_file(const std::string& named,
                            const std::vector<std::string>& metads,
                            std::initializer_list<Role> roles);

}  // namespace lumeofs::auth
