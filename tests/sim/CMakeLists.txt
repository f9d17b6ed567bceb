# SPDX-License-Identifier: Apache-2.0
# The simulator, and the seeds that CI and the long tier run.
add_executable(lumeo_sim sim_main.cc planted.cc run.cc trouble.cc trouble_kinds.cc trouble_disks.cc
    trouble_orders.cc checkers.cc promises.cc restore.cc workload_private.cc
    workload.cc workload_shared.cc workload_log.cc workload_clones.cc modes.cc private_file.cc history.cc
    kernel.cc lease_watch.cc lock_book.cc lockers.cc name_kernel.cc name_history.cc namers.cc nester.cc
    program.cc keepers.cc keepers_snapshots.cc borrower.cc depositor.cc stripers.cc appender.cc pollers.cc
    volumes.cc pending_files.cc claimer.cc publisher.cc overwriter.cc launcher.cc uploader.cc loaders.cc
    trouble_classes.cc class_watch.cc swapper.cc maintainer.cc change_watch.cc
    loss_book.cc shell.cc shell_jobs.cc restart_faults.cc restarts.cc)
set_target_properties(lumeo_sim PROPERTIES UNITY_BUILD ${LUMEO_ROOMS_AT_ONCE})
target_link_libraries(lumeo_sim PRIVATE lumeo_simcluster)
set(sim $<TARGET_FILE:lumeo_sim>)

# One run with either of these faults can take a minute, so only the long tier has them.
set(bounded -long-life,-sparse-file)

# lumeo_seeds(NAME COUNT LONG_COUNT [FAULTS]): CI runs seeds 1 to COUNT, the long tier the next ones.
function(lumeo_seeds name count long_count)
    string(JOIN "," faults ${ARGN} ${bounded})
    math(EXPR seconds "3 * ${count}")
    lumeo_test(sim_${name} sim SECONDS ${seconds} COMMAND ${sim} --jobs 1 --seeds ${count} --faults ${faults})
    if(ARGN)
        set(options --faults ${ARGN})
    endif()
    math(EXPR next "${count} + 1")
    math(EXPR seconds "5 * ${long_count}")
    lumeo_test(sim_${name}_long sim LONG simulator SECONDS ${seconds}
        COMMAND ${sim} --jobs 1 --first ${next} --seeds ${long_count} ${options})
endfunction()
lumeo_seeds(smoke 1 100)
lumeo_seeds(wrong_row 1 10 wrong-row,-all)
lumeo_seeds(moves 1 10 only-moves,-all)
lumeo_seeds(coding 1 30 coding)
lumeo_seeds(classes 6 100 classes,flash-full,lose-flash,kill,power-fails,snapshots,clones,often-calm,brief,-all)
lumeo_seeds(zones 3 50 zones,coding,snapshots,kill,power-fails,brief,-all)
lumeo_seeds(locks 1 30 only-lockers)
lumeo_seeds(names 1 30 only-namers)
lumeo_seeds(keepers 1 30 only-keepers)
lumeo_seeds(owner_quotas 1 20 only-keepers,owner-quotas)
lumeo_seeds(outages 1 30 outages)
lumeo_seeds(restores 1 20 restore,snapshots,clones,coding)
lumeo_seeds(clones 1 30 clones)
lumeo_seeds(keys 1 20 keys)
lumeo_seeds(stripers 1 20 only-sharers,appenders,pollers,loaders)
lumeo_seeds(publishers 1 60 only-publishers)
lumeo_seeds(deployers 1 30 deployers,maintenance,kill,pause-leader,client-sleeps,reset,-all)
lumeo_seeds(swappers 1 20 deployers,only-namers,kill,pause-leader,reset,-all)
lumeo_seeds(changes 2 60 changes,namers,kill-namers,cut-namers,kill,pause-leader,reset,brief,-all)
lumeo_test(sim_changes_mixed_long sim LONG simulator SECONDS 150
    COMMAND ${sim} --jobs 1 --seeds 20 --faults changes,${bounded})
lumeo_seeds(format_4 1 20 format-4,publishers,host-loss,cut-with-leader)
lumeo_seeds(old_format 2 40 old-format,kill,pause-leader,reset,brief,-all)
lumeo_seeds(restarts 6 300 only-restarts,-all)
lumeo_test(sim_restarts_mixed_long sim LONG simulator SECONDS 150
    COMMAND ${sim} --jobs 1 --seeds 20 --faults restarts,${bounded})
lumeo_seeds(volumes 1 40 volumes)

# lumeo_commit_seeds(NAME TESTS FAULTS): TESTS times three seeds that are new with each commit.
# Use only options that have passed thousands of seeds (docs/design/TESTING.md): a failure blocks a commit.
function(lumeo_commit_seeds name tests faults)
    foreach(number RANGE 1 ${tests})
        lumeo_test(sim_commit_${name}_${number} sim SECONDS 15 COMMAND tests/sim/commit-seeds
            ${name}_${number} ${sim} --jobs 1 --seeds 3 --faults ${faults})
    endforeach()
endfunction()
set(features snapshots,quotas,trash,clones,coding,${bounded})
lumeo_commit_seeds(features 1 ${features})
lumeo_test(sim_commit_features_long sim LONG simulator SECONDS 120
    COMMAND tests/sim/commit-seeds features_long ${sim} --jobs 1 --seeds 20 --faults ${features})
lumeo_commit_seeds(brief 2
    classes,flash-full,lose-flash,kill,power-fails,snapshots,clones,quotas,loaders,often-calm,brief,-all)
lumeo_commit_seeds(names 1 only-namers,${bounded})
lumeo_commit_seeds(volumes 1 volumes)

lumeo_test(sim_deterministic sim COMMAND ${sim} --first 21 --seeds 1 --twice --faults ${bounded})
lumeo_test(sim_deterministic_long sim LONG simulator COMMAND ${sim} --jobs 1 --first 22 --seeds 10 --twice)
lumeo_test(defect_guards style COMMAND tests/sim/check-defects)

if(LUMEO_PLANTED_BUGS)
    # One test for each row of planted.cc, so that they run in parallel.
    set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS planted.cc)
    file(READ planted.cc table)
    string(REGEX MATCHALL "{\"[^\"]+" bugs "${table}")
    list(TRANSFORM bugs REPLACE "^{\"" "")
    if(NOT bugs)
        message(FATAL_ERROR "No rows found in tests/sim/planted.cc")
    endif()
    foreach(bug ${bugs})
        lumeo_test(sim_planted_bugs.${bug} sim LONG planted-bugs
            COMMAND ${sim} --jobs 1 --planted-bugs --bug ${bug})
    endforeach()
    add_dependencies(planted_bug_tests lumeo_sim)
endif()
lumeo_speaks_messages(lumeo_sim)
