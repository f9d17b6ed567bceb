# SPDX-License-Identifier: Apache-2.0
# The style checks of the tree, and the tests of those checks.
lumeo_test(tidy style COMMAND scripts/tidy)
lumeo_test(format style COMMAND scripts/format --check)
foreach(tool clang-tidy flake8 mypy shellcheck)
    lumeo_test(lint_${tool} style COMMAND scripts/lint ${tool})
endforeach()
set_tests_properties(lint_clang-tidy PROPERTIES TIMEOUT 3600)  # it yields to the other suites
lumeo_test(tidy_rules style COMMAND ${PYTEST} tests/tidy)
