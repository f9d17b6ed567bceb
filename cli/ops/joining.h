// SPDX-License-Identifier: Apache-2.0
// The parts of `init` and `join`: tokens are changed for keys, and a daemon gets its files.
// joining.cc does no more than that; host_setup.cc makes a running host of it.
// Errors are Errc::config where this host is to be mended. Blocking; single-thread: main.
#pragma once

#include "cli/call.h"
#include "common/auth/keyrings.h"
#include "common/base/node_role.h"

namespace lumeofs::cli {

// A token as it was typed.
struct Invitation {
    auth::Token token;
    std::vector<std::string> metads;
    bool names_metads = false;
    Json chunkd_settings = {};  // further keys for the configuration of a chunkd
};

// A new key for the cluster with this ID, as `status` gives it, or for a new cluster with "".
auth::Token cluster_key_with_id(const std::string& id);

// `typed` is the token, or - for standard input.
Result<Invitation> read_invitation(Call& call, const std::string& typed);

// The answer to a token of the role `join`. The token has one use less then.
struct Enrolment {
    Role role;
    auth::Tokens keys;
    Json node;
    Json metads = {};  // the members, each with node_id and address
    Json shared = {};  // further settings; of a metad, those that all have alike

    std::vector<std::string> addresses() const;
    // All of a configuration but the places of files.
    Json config(const std::string& address) const;
};

// The role and the metads of the cluster. It uses nothing up.
Result<Json> ask_offer(const Invitation& invitation);
// `node`: null for a new number.
Result<Enrolment> enrol_with(const Invitation& invitation, const Json& node);

inline Status wrong_setup(const std::string& text) { return Status(Errc::config, text); }
Status check_absent(const std::string& file);
Result<std::string> address_of(Call& call, const std::string& peer);
std::string config_file_of(Role daemon, const std::string& etc);
// The key comes last: a daemon that has one has all its files.
Status write_daemon_files(const Enrolment& daemon, const std::string& etc, Json config);
Status write_first_admin(const auth::Tokens& cluster_key, const std::string& etc);
// `lumeofs` asks these when it is told no others.
void note_metads(const std::string& etc, const std::vector<std::string>& metads);

// certificate.cc. Installs one that the leader issues for this host's name and `address`.
Status fetch_certificate(Call& cluster, const std::string& address);

// host_setup.cc. The result has "message", and the same for programs.
bool is_setup_unfinished();
Result<Json> found_on_host(Call& call);
Result<Json> join_with_host(Call& call, const Invitation& invitation, const Json& offer);

// The metad that --replace names; 0: none.
inline NodeId replaced_metad(const Call& call) { return parse_metad_name(call["replace"].text()); }

}  // namespace lumeofs::cli
