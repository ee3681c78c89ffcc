kindred_room(kindred_replica
  HOT fetches.cc replica.cc
  WARM catch_ups.cc difference_responder.cc
  COLD tree_responder.cc
  DEPENDS kindred_core)
