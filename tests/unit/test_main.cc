// SPDX-License-Identifier: Apache-2.0
// The main function of every unit program.
#define DOCTEST_CONFIG_IMPLEMENT_WITH_MAIN
#include <doctest/doctest.h>
