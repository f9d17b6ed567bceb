// SPDX-License-Identifier: Apache-2.0
// The saved copy of the cluster key. A login with the copy proves that it has the current secret.
#include "metad/namespace/records/key_copy.h"

#include "common/base/words.h"
#include "metad/admin/routes.h"

namespace lumeofs::metad {
namespace {

Result<uint16_t> generation_to_copy(Office& at) {
    LFS_ASSIGN(const auth::ClusterKeys* const keys, keys_of(at.here));
    return keys->current().generation;
}

}  // namespace

void show_key_copy(Office& at, const ApiRequest&, const ApiDone& done) {
    LFS_OR_ANSWER(const uint16_t current, generation_to_copy(at));
    const auto copy = record::KeyCopy::load(at.leader.state.records());
    done({200,
          {{"current", current},
           {"confirmed", copy ? Json(copy->generation) : Json()},
           {"confirmed_at", copy ? Json(date_text(copy->since)) : Json()}}});
}

void record_key_copy(Office& at, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(const uint16_t current, generation_to_copy(at));
    const Login& login = request.from.login;
    if (!login.is_set() || login.credential != 0)
        return done(api_error(Status(Errc::perm, "this needs a copy of the cluster key")));
    if (login.generation != current) {
        return done(api_error(
            409,
            "conflict",
            fmt::format("the copy is of generation {}, but a restore needs generation {}: save a "
                        "metad's cluster.key again",
                        login.generation,
                        current)));
    }
    at.leader.propose(record::KeyCopy{current}.save(),
                      on_success(done, [=, &at] { show_key_copy(at, {}, done); }));
}

}  // namespace lumeofs::metad
