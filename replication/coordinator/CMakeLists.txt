kindred_library(kindred_coordinator HOT
  SOURCES coordinator.cc own_state.cc placing.cc quorums.cc reads.cc requests.cc write_hints.cc writes.cc writes_of_states.cc
          modify_batches.cc modify_compute.cc modify_end.cc modify_look.cc modify_loan.cc modify_write.cc modify_vote.cc read_repair.cc cut_queues.cc cut_writes.cc
          scanner.cc key_lines.cc reads_at_end.cc reads_explain.cc reads_of_large.cc batch_computation.cc read_telling.cc reads_aside.cc writes_aside.cc modify_aside.cc modify_offer.cc
  DEPENDS kindred_core kindred_replica kindred_types)
