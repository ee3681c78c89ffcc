kindred_test(membership_test OPTIMISED
  SOURCES world.cc cluster_clock_test.cc codec_test.cc edit_test.cc flush_test.cc formation_random_test.cc
          formation_rules_test.cc formation_test.cc hostile_test.cc liveness_test.cc paxos_test.cc
          ring_change_test.cc ring_change_random_test.cc ring_layers_test.cc ring_plan_random_test.cc
          ring_plan_test.cc ring_plans.cc components_test.cc
  DEPENDS kindred_membership_codec)
