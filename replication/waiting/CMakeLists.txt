kindred_room(kindred_waiting
  WARM key_waits.cc wait_queue.cc
  DEPENDS kindred_core kindred_types)
