kindred_room(kindred_coordinator
  HOT coordinator.cc own_state.cc placing.cc quorums.cc reads.cc requests.cc write_hints.cc writes.cc
  WARM cut_queues.cc cut_writes.cc key_lines.cc leader_requests.cc read_repair.cc reads_aside.cc reads_of_large.cc
       scanner.cc write_ordering.cc writes_aside.cc writes_of_states.cc
  COLD reads_explain.cc
  DEPENDS kindred_atomic kindred_core kindred_replica kindred_types)
