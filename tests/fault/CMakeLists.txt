# SPDX-License-Identifier: Apache-2.0
# fault_tools proves that the harness works and can fail.
lumeo_test(fault_tools system COMMAND tests/fault/self_test)
lumeo_cluster_test(bad_input 15 tests/fault/bad_input)
# The leader and each chunkd, then all six daemons at once.
lumeo_cluster_test(kills 35 ROOT_OPTIONAL env FAULT_TREE=/usr/include/linux/netfilter
    tests/support/with-cluster tests/fault/local_kills --kills 4 --rate 5 --before 1 --calm 0.5)
lumeo_cluster_test(power 45 tests/fault/campaign power-short --rate 5 --before 1 --calm 0.5)

lumeo_cluster_test(kills_long 40 LONG faults tests/support/with-cluster tests/fault/local_kills
    --kills 4)
lumeo_cluster_test(power_long 200 LONG faults tests/fault/campaign power 9)
lumeo_cluster_test(hosts 200 LONG faults tests/fault/campaign short)
lumeo_cluster_test(partial_partitions 200 LONG faults tests/fault/cuts)
lumeo_cluster_test(full_metads 100 LONG faults tests/fault/full_metads)
# Their workers and daemons keep all processors busy, and partial_partitions judges real time.
set_tests_properties(kills_long power_long hosts partial_partitions full_metads
    PROPERTIES RUN_SERIAL ON)

lumeo_test(site system LONG site SECONDS 3900 COMMAND tests/support/isolated 6000 tests/fault/site/run)
