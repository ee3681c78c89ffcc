# The deterministic simulator: real nodes on simulated time, network, disks and clocks.
execute_process(COMMAND git -C ${PROJECT_SOURCE_DIR} rev-parse --short HEAD
  OUTPUT_VARIABLE kindred_commit OUTPUT_STRIP_TRAILING_WHITESPACE ERROR_QUIET)

# These history checkers share no code with the product, and have their own unit tests.
set(history_checker_sources
  checkers/append_history.cc
  checkers/dependency_graph.cc
  checkers/linearizability.cc
  checkers/merge_checker.cc
  checkers/serial_history.cc
  checkers/sum_checker.cc)
add_library(kindred_history_checkers STATIC ${history_checker_sources})

file(GLOB sim_sources CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR}
  checkers/*.cc workloads/*.cc world/*.cc)
list(REMOVE_ITEM sim_sources ${history_checker_sources})
add_library(kindred_sim STATIC ${sim_sources})
target_link_libraries(kindred_sim PUBLIC
  kindred_calls kindred_protocol kindred_history_checkers kindred_resolvers)
kindred_program(kindred-sim SOURCES main.cc progress.cc DEPENDS kindred_protocol kindred_sim)
target_compile_definitions(kindred-sim PRIVATE KINDRED_COMMIT="${kindred_commit}")

add_test(NAME sim_repeats_test COMMAND kindred-sim --seeds 20 --seconds 5 --twice)
set_tests_properties(sim_repeats_test PROPERTIES TIMEOUT 120)
add_test(NAME sim_contention_test
  COMMAND kindred-sim --seeds 200 --seconds 5 --no-faults --clients counters)
set_tests_properties(sim_contention_test PROPERTIES TIMEOUT 120)
add_test(NAME sim_addresses_test COMMAND kindred-sim --seeds 40 --seconds 20 --address-changes)
set_tests_properties(sim_addresses_test PROPERTIES TIMEOUT 300)
add_test(NAME sim_busy_disks_test COMMAND kindred-sim --seeds 40 --seconds 15 --busy-disks --clients all)
set_tests_properties(sim_busy_disks_test PROPERTIES TIMEOUT 300)
add_test(NAME sim_transactions_test
  COMMAND kindred-sim --seeds 40 --seconds 10 --clients bank,serial,transactions,scripts,moves)
set_tests_properties(sim_transactions_test PROPERTIES TIMEOUT 300)
add_test(NAME sim_flushes_test COMMAND kindred-sim --seeds 40 --seconds 10 --clients flushes)
set_tests_properties(sim_flushes_test PROPERTIES TIMEOUT 300)
add_test(NAME sim_caches_test COMMAND kindred-sim --seeds 40 --seconds 10 --clients caches)
set_tests_properties(sim_caches_test PROPERTIES TIMEOUT 300)
add_test(NAME sim_sites_test COMMAND kindred-sim --seeds 40 --seconds 10 --sites)
set_tests_properties(sim_sites_test PROPERTIES TIMEOUT 300)

# Seeds that once found a defect.
function(kindred_serial_seed name seed)
  add_test(NAME sim_${name}_test COMMAND kindred-sim --no-sites --seeds 1 --first-seed ${seed} --clients serial)
  set_tests_properties(sim_${name}_test PROPERTIES TIMEOUT 120)
endfunction()
add_test(NAME sim_read_after_discarded_entry_test COMMAND kindred-sim --no-sites --seeds 1 --first-seed 8281 --clients bank)
add_test(NAME sim_set_while_regrouping_test COMMAND kindred-sim --no-sites --seeds 1 --first-seed 1535 --clients bank)
add_test(NAME sim_migration_below_write_quorum_test
  COMMAND kindred-sim --no-sites --seeds 1 --first-seed 10728 --seconds 10 --clients bank)
add_test(NAME sim_stored_write_awaits_election_test
  COMMAND kindred-sim --no-sites --seeds 1 --first-seed 10760 --seconds 10)
add_test(NAME sim_store_fails_during_read_test
  COMMAND kindred-sim --no-sites --seeds 1 --first-seed 11224 --seconds 10)
add_test(NAME sim_long_join_error_test
  COMMAND kindred-sim --no-sites --seeds 1 --first-seed 11576 --seconds 10)
add_test(NAME sim_rumour_about_unreachable_member_test
  COMMAND kindred-sim --no-sites --seeds 1 --first-seed 11884 --seconds 10)
add_test(NAME sim_rumour_about_moved_member_test
  COMMAND kindred-sim --no-sites --seeds 1 --first-seed 1060 --ring-changes --address-changes)
kindred_serial_seed(failed_log_write 1174)
kindred_serial_seed(pipeline_order_after_unknown_outcome 6356)
kindred_serial_seed(set_across_partition_split 6906)
kindred_serial_seed(set_while_replica_list_grows 9785)
kindred_serial_seed(many_pushes_of_unknown_outcome 4433)
kindred_serial_seed(failed_key_check_is_reported_in_time 5092)
kindred_serial_seed(failed_key_check_is_not_repeated_forever 9490)
function(kindred_site_seed name seed seconds)
  add_test(NAME sim_${name}_test COMMAND kindred-sim --sites --seeds 1 --first-seed ${seed} --seconds ${seconds})
endfunction()
add_test(NAME sim_local_read_after_restart_test
  COMMAND kindred-sim --sites --seeds 1 --first-seed 1000404 --clients sums)
kindred_site_seed(atomic_result_reaches_new_replica 136 10)
kindred_site_seed(atomic_result_survives_restart 7292 30)
kindred_site_seed(rumour_after_wan_outage 4508 15)

# A plain ./kindred test runs only the short simulation below.
get_directory_property(longer_tests TESTS)
set_tests_properties(${longer_tests} PROPERTIES LABELS extended)
add_test(NAME sim_smoke_test COMMAND kindred-sim --seeds 30 --seconds 10)
set_tests_properties(sim_smoke_test PROPERTIES TIMEOUT 120)
add_dependencies(core-tests kindred-sim)
