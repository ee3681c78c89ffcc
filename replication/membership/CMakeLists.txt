kindred_room(kindred_membership
  WARM cluster.cc cluster_clock.cc flushes.cc liveness.cc
  COLD accrual.cc admissions.cc change_queue.cc clock_sync.cc config_proposer.cc flush_coordinator.cc
       formation.cc joiner.cc key_edits.cc membership.cc move_driver.cc paxos.cc ring_lists.cc
       ring_plan.cc ring_steps.cc rumours.cc swim.cc swim_messages.cc
  DEPENDS kindred_causal kindred_keyspace kindred_ring)
