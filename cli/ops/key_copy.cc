// SPDX-License-Identifier: Apache-2.0
// `lumeofs key confirm`: proves that a saved copy of the cluster key is current, by using it.
#include <filesystem>

#include "cli/ops/ops.h"
#include "cli/process.h"
#include "common/auth/key_file.h"
#include "common/base/text.h"
#include "common/env/whole_file.h"

namespace lumeofs::cli {
namespace {

// Unlike a key in use, a copy may come through a pipe, or lie on a medium without permissions.
Result<auth::Token> login_of_copy(const std::string& file) {
    constexpr size_t kCopyBytesMax = 64 * 1024;
    auth::forbid_cores();
    LFS_ASSIGN(const std::string text, read_whole_file(file, kCopyBytesMax));
    auth::Tokens tokens;
    for (const auto& line : content_lines(text)) {
        LFS_ASSIGN(const auth::Token token, auth::parse_token(auth::without_metads(line)));
        if (token.role != Role::metad) return Status(Errc::inval, "it is not a cluster key");
        tokens.push_back(token);
    }
    if (tokens.empty()) return Status(Errc::inval, "it is empty");
    return auth::ClusterKeys(tokens).token_for(Role::admin, {}, 0);
}

}  // namespace

int confirm_key_copy(Call& call) {
    const std::string typed = call["copy"].text(), file = typed == "-" ? "/dev/stdin" : typed;
    const auto refuse = [&call](std::string_view why) {
        return call.complain(api_error(409, "conflict", why));
    };
    std::error_code absent;
    if (std::filesystem::equivalent(file, auth::key_file_of(Role::metad), absent))
        return refuse("that is this host's own key: name a copy that is kept elsewhere");
    const Result<auth::Token> login = login_of_copy(file);
    if (!login) return refuse(format("the copy cannot be used: {}", login.status().text()));
    // This tells a cluster that cannot be reached from a copy that it refuses.
    const ApiAnswer known = call.ask("GET /keys/copy");
    if (!known.is_ok()) return call.complain(known);
    if (login->generation != known.json["current"].number()) {
        return refuse(
            format("the copy is of generation {}, but a restore needs generation {}: save a "
                   "metad's cluster.key again",
                   login->generation,
                   known.json["current"].number()));
    }
    const ApiAnswer answer =
        AdminClient(call.metads(), *login).ask_leader(call.request("POST /login/key-copy"));
    if (!answer.is_ok()) return refuse("the copy is not confirmed: " + answer.error_text());
    return call.tell(answer, [](const Json& copy) {
        return format("the copy has the current cluster key, generation {}\n",
                      copy["confirmed"].number());
    });
}

}  // namespace lumeofs::cli
