kindred_room(kindred_coordinator
  HOT coordinator.cc own_state.cc placing.cc quorums.cc reads.cc requests.cc write_hints.cc writes.cc
  WARM batch_computation.cc cut_queues.cc cut_writes.cc key_lines.cc modify_aside.cc modify_batches.cc
       modify_compute.cc modify_end.cc modify_loan.cc modify_look.cc modify_offer.cc modify_vote.cc modify_write.cc
       read_repair.cc read_telling.cc reads_aside.cc reads_at_end.cc reads_of_large.cc scanner.cc writes_aside.cc
       writes_of_states.cc
  COLD reads_explain.cc
  DEPENDS kindred_core kindred_replica kindred_types)
