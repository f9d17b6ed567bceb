// SPDX-License-Identifier: Apache-2.0
#include "cli/secret_input.h"

#include <unistd.h>

#include <cstdio>
#include <cstring>

#include "common/base/text.h"

namespace lumeofs::cli {

// Also where no token is expected: it may have been pasted into the wrong place.
std::vector<std::string> take_arguments(std::span<char*> arguments) {
    std::vector<std::string> copies(arguments.begin(), arguments.end());
    for (char* argument : arguments) {
        if (char* token = std::strstr(argument, "lfs1."))
            std::memset(token, 'x', std::strlen(token));
    }
    return copies;
}

std::string argument_or_input(const std::string& argument) {
    if (argument != "-") return std::string(trim(argument));
    if (isatty(STDIN_FILENO) == 1) std::fputs("token: ", stderr);
    constexpr int kLinesMax = 1'000;
    char line[4096];
    for (int i = 0; i < kLinesMax && std::fgets(line, sizeof line, stdin) != nullptr; ++i) {
        if (const auto content = content_lines(line); !content.empty()) return content[0];
    }
    return "";
}

}  // namespace lumeofs::cli
