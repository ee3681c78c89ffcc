kindred_room(kindred_replica
  HOT fetches.cc late_writes.cc replica.cc
  WARM catch_ups.cc difference_answers.cc look_replica.cc look_turns.cc proposal_records.cc proposals.cc
  COLD tree_answers.cc
  DEPENDS kindred_core)
