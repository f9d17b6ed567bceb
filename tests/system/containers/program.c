// SPDX-License-Identifier: Apache-2.0
// Something to compile on a mount that is being upgraded.
#include <stdlib.h>
#include <string.h>

int main(int argc, char** argv) {
    return argc == 1 && strstr(argv[0], "program") != NULL ? EXIT_SUCCESS : EXIT_FAILURE;
}
