kindred_room(kindred_coordinator
  HOT coordinator.cc local_state_loader.cc request_router.cc quorums.cc reads.cc requests.cc write_hints.cc writes.cc
  WARM leaderless_queues.cc leaderless_writes.cc pipeline_queues.cc leader_requests.cc read_repair.cc reads_background.cc reads_large.cc
       scanner.cc write_ordering.cc writes_background.cc writes_resend.cc
  COLD reads_explain.cc
  DEPENDS kindred_atomic kindred_core kindred_replica kindred_types)
