// SPDX-License-Identifier: Apache-2.0
#include "chunkd/replication/copies/role_plan.h"

#include <doctest/doctest.h>

namespace lumeofs::replication {
namespace {

WriteName nth_write(uint64_t sequence) { return {Epoch{1}, Incarnation{1}, sequence}; }

OtherCopy member_that_ends_at(uint64_t sequence) {
    OtherCopy member;
    member.gathered = member.facts.has = member.facts.complete = true;
    member.acked = nth_write(sequence);
    return member;
}

}  // namespace

TEST_CASE("the whole copy that ends latest leads") {
    OwnEnd own{true, nth_write(5), nth_write(4), nth_write(3)};
    CHECK(plan_lead(own, {member_that_ends_at(5), member_that_ends_at(4)}) == Lead::keep);
    CHECK(plan_lead(own, {member_that_ends_at(5), member_that_ends_at(6)}) == Lead::hand_over);
    own.whole = false;
    CHECK(plan_lead(own, {member_that_ends_at(3)}) == Lead::step_out);
    CHECK(plan_lead(own, {member_that_ends_at(2)}) == Lead::find_rest);
}

TEST_CASE("a member must have all that was committed") {
    const OwnEnd own{true, nth_write(5), nth_write(4), {}};
    CHECK(!lacks_committed(own, member_that_ends_at(4), false));
    CHECK(lacks_committed(own, member_that_ends_at(3), false));
    OtherCopy empty;
    empty.gathered = true;
    CHECK(lacks_committed(own, empty, false));
    CHECK(!lacks_committed(own, empty, true));
}

}  // namespace lumeofs::replication
