// SPDX-License-Identifier: Apache-2.0
// The table of roles, said a second time: all that is not listed here must be refused.
#include "common/auth/roles.h"

#include <doctest/doctest.h>

#include <map>
#include <set>

namespace lumeofs::auth {
namespace {

TEST_CASE("each role may send only its own methods, and only to their listener") {
    using enum Role;
    const std::map<std::pair<Role, Role>, std::set<int>> allowed = {
        {{metad, metad}, {60, 61, 70, 71}},
        {{chunkd, metad}, {20, 30, 70, 71}},
        {{metrics, metad}, {30}},
        {{join, metad}, {30}},
        {{metrics, chunkd}, {30}},
        {{client, metad}, {1, 2, 3, 30, 70, 71}},
        {{admin, metad}, {1, 2, 3, 30, 70, 71}},
        {{chunkd, chunkd}, {40, 41, 42, 50, 51, 52, 53, 54, 56, 57, 70, 71}},
        {{client, chunkd}, {40, 41, 42, 70, 71}},
        {{admin, chunkd}, {30, 40, 41, 42, 70, 71}},
    };
    for (Role caller : kRoles) {
        for (Role listener : kRoles) {
            std::set<int> found;
            for (uint16_t method = 0; method < 1'100; ++method)
                if (check_role(caller, listener, method).is_ok()) found.insert(method);
            const auto row = allowed.find({caller, listener});
            CHECK(found == (row == allowed.end() ? std::set<int>() : row->second));
        }
    }
    CHECK(check_role(client, metad, 60).to_string() ==
          "method 60 of a metad is not permitted for the role client (Operation not permitted)");
    CHECK(check_role(client, metad, 40).to_string() ==
          "a metad has no method 40 (Function not implemented)");
}

}  // namespace
}  // namespace lumeofs::auth
