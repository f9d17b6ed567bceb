// SPDX-License-Identifier: Apache-2.0
#include "cli/sessions.h"

#include <map>
#include <tuple>

#include "common/wire/command_session.h"

namespace lumeofs::cli {
namespace {

using SessionKey = std::tuple<std::vector<std::string>, std::string, std::string>;

std::map<SessionKey, std::unique_ptr<Session>>& open_sessions() {
    static std::map<SessionKey, std::unique_ptr<Session>> sessions;
    return sessions;
}

}  // namespace

Result<Session*> session_of(Call& call) {
    std::unique_ptr<Session>& session =
        open_sessions()[{call.metads(), call.key_file(), call["volume"].text()}];
    if (session) return session.get();
    client::ClientOptions options;
    options.metads = call.admin().metads();
    options.mount_path = wire::kCommandClient;
    options.volume = call["volume"].text();
    if (!call["local"].is_null()) options.clone_min = 1;  // an upload replaces data in one step
    // Only a caller whose rights need no check is answered from memory: the clone of a tree.
    options.deferred = [] { return client::Deferred{true, true}; };
    auto opened = std::make_unique<Session>(call.key());
    LFS_TRY(opened->connect(options));
    session = std::move(opened);
    return session.get();
}

void close_sessions() { open_sessions().clear(); }

}  // namespace lumeofs::cli
