# SPDX-License-Identifier: Apache-2.0
# The client on other kernels: feigned ones in CI, and Debian's own in QEMU. See README.md.
lumeo_cluster_test(kernels_feigned 80
    tests/support/with-cluster --metads 1 --chunkds 1 ${PYTEST} -rx tests/kernels)
foreach(series 6.1 6.12)
    lumeo_test(kernel_${series} system LONG kernels SECONDS 1200 COMMAND
        tests/kernels/on-kernel ${series}
        tests/support/with-cluster --metads 1 --chunkds 1 tests/kernels/suite --ci)
endforeach()
