kindred_room(kindred_membership
  WARM cluster.cc cluster_clock.cc flushes.cc liveness.cc
  COLD accrual.cc formation.cc key_edits.cc membership.cc membership_changes.cc membership_driver.cc
       membership_flush.cc membership_formation.cc membership_member.cc membership_paxos.cc paxos.cc ring_lists.cc
       ring_plan.cc ring_steps.cc rumours.cc swim.cc swim_messages.cc
  DEPENDS kindred_causal kindred_keyspace kindred_ring)
