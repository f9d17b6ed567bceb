# SPDX-License-Identifier: Apache-2.0
# The style checks of the tree, and the tests of those checks. Tests whose result depends on the
# version of a tool have the label lint, which a user's test run leaves out.
lumeo_test(tidy style COMMAND scripts/tidy)
lumeo_test(tidy_rules style COMMAND ${PYTEST} tests/tidy --ignore tests/tidy/test_lint.py)
lumeo_test(format lint COMMAND scripts/format --check)
foreach(tool flake8 mypy shellcheck)
    lumeo_test(lint_${tool} lint COMMAND scripts/lint ${tool})
endforeach()
lumeo_test(lint_ops_scripts lint COMMAND sh -c "shellcheck scripts/ops/*.sh")
set(generated lumeo_wire)
if(TARGET lumeo_csi_messages)
    list(APPEND generated lumeo_csi_messages)
endif()
lumeo_test(lint_clang-tidy lint SECONDS 100 NEEDS ${generated} COMMAND scripts/lint clang-tidy --changed)
lumeo_test(lint_clang-tidy_all lint LONG lint NEEDS ${generated} COMMAND scripts/lint clang-tidy)
lumeo_test(lint_rules lint COMMAND ${PYTEST} tests/tidy/test_lint.py)
