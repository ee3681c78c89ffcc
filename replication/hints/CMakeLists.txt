kindred_room(kindred_hints
  COLD hint_tracker.cc hint_reader.cc
  DEPENDS kindred_causal kindred_ring)
