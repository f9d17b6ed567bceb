// SPDX-License-Identifier: Apache-2.0
// The main function of every unit program. In a build with planted bugs, LUMEO_BUG selects one.
#define DOCTEST_CONFIG_IMPLEMENT
#include <doctest/doctest.h>

#include <cstdlib>

#include "common/base/planted_bug.h"

int main(int argc, char** argv) {
#if LUMEO_PLANTED_BUGS
    lumeofs::set_planted_bug(std::getenv("LUMEO_BUG"));
#endif
    return doctest::Context(argc, argv).run();
}
