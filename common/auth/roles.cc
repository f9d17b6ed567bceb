// SPDX-License-Identifier: Apache-2.0
#include "common/auth/roles.h"

#include <fmt/format.h>

#include "common/wire/frame.h"
#include "common/wire/method.h"

namespace lumeofs::auth {
namespace {

constexpr unsigned bit_of(Role role) { return 1u << static_cast<unsigned>(role); }
constexpr unsigned kMetads = bit_of(Role::metad), kChunkds = bit_of(Role::chunkd),
                   kAdmins = bit_of(Role::admin), kUsers = bit_of(Role::client) | kAdmins,
                   kViewers = bit_of(Role::metrics) | kAdmins;

struct Callers {
    unsigned of_metad = 0;
    unsigned of_chunkd = 0;
};

Callers callers_of(Method method) {
    switch (method) {
        case Method::mutation:
        case Method::query:
        case Method::session: return {.of_metad = kUsers};
        case Method::node: return {.of_metad = kChunkds};
        case Method::raft:
        case Method::snapshot_piece: return {.of_metad = kMetads};
        // Each route has its own right besides (common/admin/api.h).
        case Method::admin:
            return {.of_metad = kUsers | kViewers | kChunkds | bit_of(Role::join),
                    .of_chunkd = kViewers};
        // A chunkd forwards writes, and reads the origin of a clone.
        case Method::write_chunk:
        case Method::read_chunk:
        case Method::chunk_extents: return {.of_chunkd = kUsers | kChunkds};
        case Method::replicate:
        case Method::gather:
        case Method::copy_blocks:
        case Method::compare_blocks:
        case Method::commit_point:
        case Method::read_shard:
        case Method::put_shard: return {.of_chunkd = kChunkds};
        // Each frame of a lane is held against this table again.
        case Method::open_lane:
        case Method::lanes:
            return {.of_metad = kUsers | kChunkds | kMetads, .of_chunkd = kUsers | kChunkds};
        // A metad sends these to those who have called it.
        case Method::recall:
        case Method::leader_hello:
        case Method::adopt_config: break;
    }
    return {};
}

}  // namespace

Status check_role(Role caller, Role listener, uint16_t method) {
    const Callers row = callers_of(static_cast<Method>(method));
    const unsigned callers = listener == Role::metad    ? row.of_metad
                             : listener == Role::chunkd ? row.of_chunkd
                                                        : 0;
    if ((callers & bit_of(caller)) != 0) return ok_status();
    if (callers == 0)
        return Status(Errc::nosys,
                      fmt::format("a {} has no method {}", role_name(listener), method));
    return Status(Errc::perm,
                  fmt::format("method {} of a {} is not permitted for the role {}",
                              method,
                              role_name(listener),
                              role_name(caller)));
}

}  // namespace lumeofs::auth
