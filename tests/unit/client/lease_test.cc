// SPDX-License-Identifier: Apache-2.0
// The states of an inode's lease: what is done next in each of them, and which grants are void.
#include "client/inode/lease.h"

#include <doctest/doctest.h>

namespace lumeofs::client {
namespace {

constexpr auto kWrite = wire::LeaseMode::write;

TEST_CASE("a lease that is recalled goes when nothing is unsaved, and every step is known") {
    Lease lease;
    LeaseFacts facts;
    CHECK(lease.next(facts) == LeaseStep::idle);
    facts.wanted = true;
    CHECK(lease.next(facts) == LeaseStep::take);
    lease.granted(kWrite, false);
    CHECK(lease.next(facts) == LeaseStep::run);
    facts = {.exclusive = true, .wanted = true};
    CHECK(lease.next(facts) == LeaseStep::wait);
    lease.wind();
    CHECK(lease.next(facts) == LeaseStep::wait);
    CHECK_FALSE(lease.may_write());
    facts = {.wanted = true, .unsaved = true};
    CHECK(lease.next(facts) == LeaseStep::flush);
    lease.release();
    CHECK(lease.next(facts) == LeaseStep::wait);
    lease.keep();  // the commit was refused
    CHECK(lease.next(facts) == LeaseStep::flush);
    facts.unsaved = false;
    CHECK(lease.next(facts) == LeaseStep::give_back);
    lease.end();
    CHECK(lease.gone());
    CHECK(lease.next({.lost = true}) == LeaseStep::fail);
}

TEST_CASE("a lease that the leader has forgotten is taken again before anything is flushed") {
    Lease lease;
    lease.granted(kWrite, false);
    lease.wind();
    lease.release();
    lease.forget();
    CHECK_FALSE(lease.held());
    CHECK(lease.busy());
    CHECK(lease.next({.unsaved = true}) == LeaseStep::take);
    CHECK(lease.next({.exclusive = true, .unsaved = true}) == LeaseStep::take);
    lease.granted(kWrite, true);
    CHECK(lease.next({.unsaved = true}) == LeaseStep::flush);  // it is recalled still
}

TEST_CASE("a shared lease stays until an operation needs other chunks") {
    Lease lease;
    lease.granted(kWrite, true, {2, 3});
    CHECK(lease.next({.wanted = true, .needed = {3, 3}}) == LeaseStep::run);
    CHECK(lease.next({}) == LeaseStep::idle);
    CHECK(lease.next({.wanted = true, .needed = {3, 4}}) == LeaseStep::wind);
    CHECK(lease.next({.wanted = true}) == LeaseStep::wind);
}

TEST_CASE("grants that crossed their recall or a give-back are void") {
    Lease lease;
    const uint64_t before = lease.times_given_back();
    CHECK_FALSE(lease.is_void(1, before));
    lease.recalled(5);
    CHECK(lease.is_void(5, before));
    CHECK_FALSE(lease.is_void(6, before));
    lease.give_back();
    CHECK(lease.is_void(6, before));
    CHECK_FALSE(lease.may_ask());  // before the leader knows
    lease.gave_back();
    CHECK(lease.may_ask());
    CHECK_FALSE(lease.is_void(6, lease.times_given_back()));
}

}  // namespace
}  // namespace lumeofs::client
