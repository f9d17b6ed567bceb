# SPDX-License-Identifier: Apache-2.0
# fault_tools proves that the harness works and can fail.
lumeo_test(fault_tools system COMMAND tests/fault/self_test)
lumeo_cluster_test(bad_input 15 tests/fault/bad_input)
# The leader and each chunkd, then all six daemons at once.
lumeo_cluster_test(kills 40 ROOT_OPTIONAL tests/support/with-cluster tests/fault/local_kills --kills 4)
lumeo_cluster_test(hosts 200 LONG faults tests/fault/campaign short)
# Their workers and daemons keep all processors busy.
set_tests_properties(kills hosts PROPERTIES RUN_SERIAL ON)
lumeo_cluster_test(partial_partitions 200 LONG faults tests/fault/cuts)
lumeo_cluster_test(full_metads 100 LONG faults tests/fault/full_metads)
set_tests_properties(partial_partitions full_metads PROPERTIES RUN_SERIAL ON)
