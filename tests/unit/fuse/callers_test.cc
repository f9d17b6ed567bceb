// SPDX-License-Identifier: Apache-2.0
#include "fuse/callers/callers.h"

#include <doctest/doctest.h>
#include <sys/wait.h>
#include <unistd.h>

namespace lumeofs::fusefs {

TEST_CASE("a program that runs is not dying; of one that is gone nothing is known") {
    CHECK_FALSE(is_dying(getpid()));
    CHECK(command_of(getpid()) == "unit_fuse");
    const pid_t child = fork();
    if (child == 0) _exit(0);
    REQUIRE(waitpid(child, nullptr, 0) == child);
    CHECK(is_dying(child));
    CHECK(command_of(child).empty());
    CHECK(is_dying(0));
}

TEST_CASE("only calls that are known to keep no directory pass through one") {
    CHECK_FALSE(passes_through(call_of(0)));
    CHECK_FALSE(passes_through(call_of(getpid())));  // it reads /proc
}

}  // namespace lumeofs::fusefs
