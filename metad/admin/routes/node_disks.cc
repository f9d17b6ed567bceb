// SPDX-License-Identifier: Apache-2.0
// /nodes/*/disks: a chunkd manages its disks by itself, and the leader passes each request on.
#include "common/base/words.h"
#include "metad/admin/routes.h"
#include "metad/admin/routes/node_names.h"

namespace lumeofs::metad {

void ask_about_disks(Office& at, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(const NodeId id, find_chunkd(at.leader, request.subject));
    const std::string name = chunkd_name(id);
    const auto row = at.leader.state.node(id);
    if (!row) return done(api_error(404, "not_found", name + " was removed"));
    ApiRequest passed = request;
    passed.path = request.path.substr(request.path.rfind("/disks"));
    const auto answered = [name, is_order = request.is_order(), done](const ApiAnswer& answer) {
        if (answer.error_code() != "unreachable") return done(answer);
        const char* doubt = is_order ? ". It may still carry out the command" : "";
        done(api_error(
            503, "unavailable", name + " does not respond" + doubt, "lumeofs disk list " + name));
    };
    at.here.asker.ask(
        row->address, passed, request.patience() * 3 / 4, at.leader.guarded(answered));
}

}  // namespace lumeofs::metad
