kindred_room(kindred_quorum
  HOT quorum.cc
  DEPENDS kindred_causal kindred_ring)
