kindred_room(kindred_replica
  HOT fetches.cc replica.cc
  WARM catch_ups.cc difference_answers.cc
  COLD tree_answers.cc
  DEPENDS kindred_core)
