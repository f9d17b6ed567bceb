# SPDX-License-Identifier: Apache-2.0
# Suites that use a real cluster as administrators and programs do, with their usual seconds.
# Where CI runs fewer steps or smaller sizes, the long tier has the full form.
lumeo_cluster_test(access_long 95 LONG system tests/system/access/run --latencies)
lumeo_cluster_test(access 60 tests/system/access/run SKIP strangers_cost_little replays_cost_little
    certificates_expire a_manager_runs_a_subtree an_open_cluster_changes_over)
lumeo_cluster_test(alerts_long 150 LONG system tests/system/alerts/run)
lumeo_cluster_test(alerts 15 tests/system/alerts/run safeguards audited_jobs)
lumeo_cluster_test(cache 30 tests/system/cache/run)
lumeo_cluster_test(moving 60 tests/system/moving/run)
lumeo_cluster_test(changes 30 tests/system/changes/run --rounds 1 settings authors manager rsync
    rsync_limits)
lumeo_cluster_test(changes_long 600 LONG system tests/system/changes/run --count 100000 --rounds 60
    --deep)
lumeo_cluster_test(config_long 50 LONG system tests/system/config/run)
lumeo_cluster_test(config 15 tests/system/config/run --skip it_works_after_an_upgrade_from_3cbf8ef
    --skip live_keys_take_effect --skip a_restart_is_announced_and_an_edited_file_is_noticed)
lumeo_cluster_test(containers_long 90 LONG system tests/system/containers/run)
lumeo_cluster_test(containers 25 tests/system/containers/run --count 2 upgrade idmap recipes)
lumeo_cluster_test(containers_campaign 900 LONG system tests/system/containers/run
    campaign posix hidepid)
lumeo_cluster_test(crashes 25 tests/system/crashes/run --count 12 --skip postgres)
lumeo_cluster_test(crashes_campaign 400 LONG faults tests/system/crashes/run)
lumeo_cluster_test(disks_long 45 LONG system tests/system/disks/run)
lumeo_cluster_test(disks 25 tests/system/disks/run SKIP a_failed_disk_is_replaced_at_its_path
    a_hung_new_disk_blocks_nothing cloned_disks_differ_and_doctor_finds_a_dead_one)
lumeo_cluster_test(disks_classes 15 tests/system/disks/classes)
lumeo_cluster_test(disks_classes_long 90 LONG system tests/system/disks/classes)
lumeo_cluster_test(disks_encryption_long 90 LONG system tests/system/disks/encryption)
lumeo_cluster_test(disks_encryption 12 tests/system/disks/encryption
    SKIP a_locked_disk_is_missing new_plain_disks_wait_for_encryption a_cluster_changes_over
    btrfs_without_dev gocryptfs_on_a_mount)
lumeo_cluster_test(disks_full_cluster 30 tests/system/disks/full_cluster)
lumeo_cluster_test(disks_late_mounts 30 tests/system/disks/late_mounts)
lumeo_cluster_test(disks_late_mounts_long 90 LONG system tests/system/disks/late_mounts --long)
lumeo_cluster_test(disks_late_mounts_no_keys 30 LONG system tests/system/disks/late_mounts --no-keys)
lumeo_cluster_test(disks_released_data 20 tests/system/disks/released_data)
lumeo_test(firsthour_long system LONG system SECONDS 480 COMMAND tests/system/firsthour/with-packages
    tests/support/isolated 3600 tests/system/firsthour/run)
lumeo_cluster_test(firsthour 130 tests/system/firsthour/run units timers_logs_and_manual no_secret_leaks)
lumeo_cluster_test(hosts_long 300 LONG system tests/system/hosts/run)
lumeo_cluster_test(http_long 65 LONG system tests/system/http/run)
lumeo_cluster_test(http 30 tests/system/http/run --mebibytes 32 --rest 0.2)
lumeo_cluster_test(inotify_long 150 LONG system tests/system/inotify/run)
lumeo_cluster_test(inotify 24 tests/system/inotify/run as_local late_events listeners listing
    deliveries replaced_object identity stray_thread)
lumeo_cluster_test(input 25 tests/system/input/run)
lumeo_cluster_test(input_hung_mount 10 LONG system tests/system/input/run hung_mount)
lumeo_cluster_test(losses_long 300 LONG system tests/system/losses/run
    fence outputs policies sqlite postgres full_disk)
lumeo_cluster_test(losses_campaign 330 LONG faults tests/system/losses/run kills)
lumeo_cluster_test(losses 70 tests/system/losses/run --count 3
    fence outputs eviction lost_guard kills)
lumeo_cluster_test(manual_long 165 LONG system tests/system/manual/run)
lumeo_cluster_test(manual 60 tests/system/manual/run SKIP rot a_chunkd_dies shards metads logs)
lumeo_cluster_test(mirror_long 600 LONG system tests/system/mirror/run long)
lumeo_cluster_test(mirror 40 tests/system/mirror/run --mebibytes 9 --skip another_volume
    --skip one_moment_whatever_breaks --skip planned_change --skip disaster --skip home_again)
lumeo_cluster_test(names_long 200 LONG system tests/system/names/run relay together --count 2000)
lumeo_cluster_test(names 25 tests/system/names/run --entries 500 --files 60 --repeat 1
    collide=10 recall=1 relay=60 contended requests together=50 appends=4 reopen=50 mounts=1)
lumeo_cluster_test(names_full 200 LONG system tests/system/names/run)
lumeo_cluster_test(names_sole_writer 200 LONG system tests/system/names/run --options sole_writer)
lumeo_cluster_test(network_long 60 LONG system tests/system/network/run)
lumeo_cluster_test(network 20 tests/system/network/run names firewall)
lumeo_cluster_test(nodes_long 180 LONG system tests/system/nodes/run)
lumeo_cluster_test(commands_long 70 LONG system tests/system/nodes/commands)
lumeo_cluster_test(nodes 45 tests/system/nodes/run 30 --short SKIP clean_stop rebalance new_metad_disks)
lumeo_cluster_test(platform 30 ${PYTEST} tests/system/platform)
lumeo_cluster_test(release 15 tests/system/release/short)
lumeo_test(release_long system LONG release SECONDS 1500 COMMAND tests/system/kubernetes/with-programs
    tests/system/release/run)
lumeo_test(release_portable system LONG release SECONDS 200 COMMAND tests/system/release/portable)
lumeo_test(release_workflows style LONG release COMMAND tests/system/release/workflows)
lumeo_cluster_test(s3_clients_long 330 LONG system env LUMEO_LONG=1 tests/system/s3/clients)
lumeo_cluster_test(s3_clients 25 tests/system/s3/clients)
lumeo_test(s3_current system LONG system SECONDS 120 COMMAND tests/system/s3/with-clients
    tests/support/isolated 900 tests/system/s3/current)
lumeo_cluster_test(pages_long 60 LONG system tests/system/pages/run)
lumeo_cluster_test(pages 40 tests/system/pages/run --mebibytes 4)
lumeo_cluster_test(s3_files 35 tests/system/s3/run --short)
lumeo_cluster_test(s3_files_long 200 LONG system tests/system/s3/run)
lumeo_cluster_test(sharing_long 190 LONG system tests/system/sharing/run)
lumeo_cluster_test(sharing 35 tests/system/sharing/run --count 20 --kill-every 0.3 --processes 4
    flock fcntl mapped delete wal)
lumeo_cluster_test(shipped 50 tests/system/shipped/run)
lumeo_cluster_test(users 20 tests/system/users/run)
lumeo_cluster_test(users_outage 60 LONG system tests/system/users/run restore_through_an_outage)
lumeo_cluster_test(vip 50 tests/system/vip/run)
lumeo_cluster_test(volumes_long 220 LONG system tests/system/volumes/run)
lumeo_cluster_test(volumes 40 tests/system/volumes/run --rate 6 --only operation
    SKIP keys chunkd_goes metad_is_lost restore)
lumeo_cluster_test(bundle 10 tests/system/bundle/run)
lumeo_cluster_test(web_long 160 LONG system tests/system/web/run)
lumeo_cluster_test(web 45 tests/system/web/run --one-look the_keyboard_keeps_its_place
    a_mistaken_path_gets_a_hint it_stays_at_home)
lumeo_test(docs style NEEDS programs COMMAND tests/system/docs/run)
lumeo_test(docs_site style COMMAND tests/system/docs/site Pages)
lumeo_cluster_test(docs_search 5 tests/system/docs/site Search)
lumeo_cluster_test(docs_tutorial 15 tests/system/docs/tutorial)

if(TARGET lumeofs-csi)
    lumeo_cluster_test(csi 25 tests/system/csi/run identity volumes bad_input snapshots
        detach_without_a_key)
    lumeo_cluster_test(csi_long 900 LONG system tests/system/csi/run --long)
    lumeo_cluster_test(csi_node 35 tests/system/csi/node --count 2
        calls bad_input groups declined_groups access_modes changed_options replacement)
    lumeo_cluster_test(csi_node_long 240 LONG system tests/system/csi/node)
    lumeo_test(kubernetes system LONG system SECONDS 900 COMMAND tests/system/kubernetes/with-programs
        tests/support/isolated 3600 tests/system/kubernetes/run)
    set_tests_properties(kubernetes PROPERTIES RUN_SERIAL ON)
    lumeo_test(csi_chart system LONG system SECONDS 10 COMMAND tests/system/kubernetes/with-programs
        tests/system/csi/chart)
    lumeo_test(csi_deployment system LONG system SECONDS 150 COMMAND tests/system/kubernetes/with-programs
        tests/support/isolated 900 tests/system/csi/deployment)
    lumeo_cluster_test(csi_without_keys 10 LONG system tests/system/csi/run --no-keys)
endif()

lumeo_cluster_test(backup_long 120 LONG system tests/system/backup/run)
lumeo_cluster_test(backup 65 tests/system/backup/run
    SKIP to_the_second_on_new_machines the_majority_is_lost a_restore_with_a_clock_ahead)
lumeo_cluster_test(backup_clock 30 tests/system/backup/run clock)
lumeo_cluster_test(backup_hang 8 tests/system/backup/run hang)
lumeo_cluster_test(backup_keys_long 70 LONG system tests/system/backup/keys)
lumeo_cluster_test(backup_keys 25 tests/system/backup/keys SKIP a_retired_generation_stays_retired
    a_key_that_is_newer_than_the_backup status_reports_a_key_that_nobody_could_check
    a_new_key_recovers_the_data only_the_key_is_lost all_volumes_return_without_any_key)
lumeo_cluster_test(afterwards_long 65 LONG system tests/system/backup/afterwards)
lumeo_cluster_test(afterwards 20 tests/system/backup/afterwards
    SKIP the_same_backup_again_while_the_chunkds_are_down
    unknown_copies_are_freed it_is_told_until_it_is_accepted a_later_restore_after_a_start_on_empty_disks)
lumeo_cluster_test(mishaps_long 60 LONG system tests/system/backup/mishaps)
lumeo_cluster_test(mishaps 20 tests/system/backup/mishaps
    a_target_inside_the_cluster_is_refused a_repair_is_not_reported_as_a_write)
lumeo_cluster_test(drill 15 env FILES=30 tests/system/backup/run drill)
lumeo_cluster_test(drill_long 30 LONG system tests/system/backup/run drill)

lumeo_cluster_test(clones_long 55 LONG system tests/system/layouts/clones)
lumeo_cluster_test(clones 20 tests/system/layouts/clones cp command holes interrupt)
lumeo_cluster_test(coding 35 tests/system/layouts/coding --short 4+2)
lumeo_cluster_test(coding_long 120 LONG system tests/system/layouts/coding)
lumeo_cluster_test(owners 30 tests/system/layouts/owners)
lumeo_cluster_test(snapshots_long 60 LONG system tests/system/layouts/snapshots)
lumeo_cluster_test(snapshots 30 tests/system/layouts/snapshots SKIP inode_numbers leader_kill)
lumeo_cluster_test(trees_long 175 LONG system tests/system/layouts/trees)
lumeo_cluster_test(trees 30 tests/system/layouts/trees --short commands quotas)

lumeo_cluster_test(compat_data 100 tests/system/compat/data --short)
lumeo_cluster_test(compat_data_long 160 LONG upgrade tests/system/compat/data)
lumeo_cluster_test(compat_interfaces 30 tests/system/compat/interfaces)
lumeo_cluster_test(disks_format_2 20 LONG upgrade tests/system/disks/released_data 0.2.0)
lumeo_cluster_test(upgrade 75 tests/system/upgrade/run --short)
lumeo_cluster_test(upgrade_from_release 700 LONG upgrade tests/system/upgrade/from-release)
lumeo_cluster_test(migration 600 LONG upgrade tests/system/compat/migration)
# These compile a release first, which would starve another suite's cluster.
set_tests_properties(upgrade_from_release migration PROPERTIES RUN_SERIAL ON)
