kindred_test(kindred_scenarios
  SOURCES database_scenarios_test.cc key_migration_scenarios_test.cc
          formation_scenarios_test.cc gossip_scenarios_test.cc layer_scenarios_test.cc lost_write_scenarios_test.cc
          reap_marks_test.cc reap_races_test.cc reap_scenarios_test.cc repair_scenarios_test.cc saved_trees_test.cc version_scenarios_test.cc
          pipeline_scenarios_test.cc leader_scenarios_test.cc leader_failover_test.cc leader_rules_test.cc leader_plain_requests_test.cc
          catch_up_scenarios_test.cc transaction_locks_test.cc transaction_recovery_test.cc
          ${PROJECT_SOURCE_DIR}/tests/unit/membership/world.cc
          ${PROJECT_SOURCE_DIR}/tests/unit/node/exchange_world.cc
  APART reap_marks_test.cc reap_races_test.cc reap_scenarios_test.cc saved_trees_test.cc version_scenarios_test.cc
  DEPENDS kindred_causal kindred_membership kindred_membership_codec kindred_shard kindred_peer
          kindred_notifications kindred_record kindred_routing)
