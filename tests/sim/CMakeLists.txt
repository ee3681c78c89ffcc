# The deterministic simulator: real nodes on simulated time, network, disks and clocks.
execute_process(COMMAND git -C ${PROJECT_SOURCE_DIR} rev-parse --short HEAD
  OUTPUT_VARIABLE kindred_commit OUTPUT_STRIP_TRAILING_WHITESPACE ERROR_QUIET)

kindred_library(kindred_order SOURCES append_history.cc dependency_graph.cc linearizability.cc serial_history.cc)
kindred_library(kindred_sim
  SOURCES cart_checker.cc client.cc client_reads.cc cluster.cc workload_boards.cc workload_carts.cc workload_client.cc workload_counters.cc workload_checker.cc
          workload_locks.cc workload_plan.cc workload_queues.cc workload_transfers.cc workload_visitors.cc final_checks.cc faults.cc membership_checker.cc
          network.cc node.cc node_membership.cc node_requests.cc operator.cc oracle.cc oracle_final.cc
          bank_checker.cc workload_bank.cc workload_serial.cc message_text.cc program.cc serial_checker.cc
          oracle_reads.cc plan.cc queue_checker.cc routing.cc shard_host.cc shard_seen_writes.cc
  DEPENDS kindred_boot kindred_context kindred_membership kindred_membership_codec kindred_shard kindred_order kindred_peer
    kindred_record kindred_resolvers kindred_routing)
add_executable(kindred-sim main.cc progress.cc)
target_link_libraries(kindred-sim PRIVATE kindred_sim)
target_compile_definitions(kindred-sim PRIVATE KINDRED_COMMIT="${kindred_commit}"
  KINDRED_BUG_SEEDS="${CMAKE_CURRENT_SOURCE_DIR}/bug_bank_seeds.txt")
set_target_properties(kindred-sim PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR})

add_test(NAME sim_smoke_test COMMAND kindred-sim --seeds 30 --seconds 10)
set_tests_properties(sim_smoke_test PROPERTIES TIMEOUT 120)
add_test(NAME sim_repeats_test COMMAND kindred-sim --seeds 20 --seconds 5 --twice)
set_tests_properties(sim_repeats_test PROPERTIES TIMEOUT 120)
add_test(NAME sim_contests_test
  COMMAND kindred-sim --seeds 200 --seconds 5 --peaceful --clients counters)
set_tests_properties(sim_contests_test PROPERTIES TIMEOUT 120)
add_test(NAME sim_transactions_test
  COMMAND kindred-sim --seeds 40 --seconds 10 --clients bank,serial,transactions,scripts,moves)
set_tests_properties(sim_transactions_test PROPERTIES TIMEOUT 300)

# Seeds that once found a defect.
function(kindred_serial_seed name seed)
  add_test(NAME sim_${name}_test COMMAND kindred-sim --seeds 1 --first-seed ${seed} --clients serial)
  set_tests_properties(sim_${name}_test PROPERTIES TIMEOUT 120)
endfunction()
add_test(NAME sim_read_after_discarded_entry_test COMMAND kindred-sim --seeds 1 --first-seed 8281 --clients bank)
kindred_serial_seed(failed_log_write 1174)
kindred_serial_seed(pipeline_order_after_unknown_outcome 6356)
kindred_serial_seed(set_across_partition_split 6906)
kindred_serial_seed(set_while_replica_list_grows 9785)
kindred_serial_seed(many_pushes_of_unknown_outcome 4433)
kindred_serial_seed(failed_key_check_is_reported_in_time 5092)
kindred_serial_seed(failed_key_check_is_not_repeated_forever 9490)
