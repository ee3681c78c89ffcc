kindred_library(kindred_membership
  SOURCES accrual.cc cluster.cc cluster_clock.cc flushes.cc founding.cc key_edits.cc liveness.cc membership.cc
          membership_changes.cc membership_driver.cc membership_flush.cc membership_founding.cc
          membership_member.cc membership_paxos.cc paxos.cc ring_lists.cc ring_plan.cc ring_steps.cc
          rumours.cc swim.cc swim_words.cc
  DEPENDS kindred_causal kindred_keyspace kindred_ring)
