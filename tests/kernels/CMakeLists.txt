# SPDX-License-Identifier: Apache-2.0
# The client on other kernels: feigned ones in CI, and Debian's own in QEMU. See README.md.
set(feigned tests/support/with-cluster --metads 1 --chunkds 1 ${PYTEST} -rx tests/kernels)
lumeo_cluster_test(kernels_feigned 100 ${feigned} -k "not 5.15 and not 64k and not inotify")
lumeo_cluster_test(kernels_feigned_long 150 LONG kernels ${feigned})
foreach(series 6.1 6.12)
    lumeo_test(kernel_${series} system LONG kernels SECONDS 1200 COMMAND
        tests/kernels/on-kernel ${series}
        tests/support/with-cluster --metads 1 --chunkds 1 tests/kernels/suite --ci)
endforeach()
foreach(series 6.1 6.12 newest)
    lumeo_test(kernel_trigger_${series} system LONG kernels SECONDS 600 COMMAND
        tests/kernels/on-kernel ${series}
        tests/support/with-cluster --metads 1 --chunkds 1 tests/kernels/trigger-gate --guest)
endforeach()
set(modules loop dummy aesni_intel xts ecb algif_skcipher dm_crypt btrfs)
list(TRANSFORM modules PREPEND --module=)
lumeo_test(kernel_luks system LONG kernels SECONDS 400 COMMAND
    tests/kernels/on-kernel ${modules} 6.1 tests/kernels/luks)
