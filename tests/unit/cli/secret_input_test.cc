// SPDX-License-Identifier: Apache-2.0
#include "cli/secret_input.h"

#include <doctest/doctest.h>

TEST_CASE("a token is overwritten wherever it is among the arguments") {
    const std::vector<std::string> typed = {
        "join", "lfs1.a.b@h1", " lfs1.c", "--key=lfs1.d", "--etc", ""};
    std::vector<std::string> shown = typed;
    std::vector<char*> pointers;
    pointers.reserve(shown.size());
    for (std::string& word : shown) pointers.push_back(word.data());
    CHECK(lumeofs::cli::take_arguments(pointers) == typed);
    CHECK(shown ==
          std::vector<std::string>{"join", "xxxxxxxxxxx", " xxxxxx", "--key=xxxxxx", "--etc", ""});
}
