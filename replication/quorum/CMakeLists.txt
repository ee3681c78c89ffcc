kindred_room(kindred_quorum
  HOT quorum.cc
  WARM vote_count.cc
  DEPENDS kindred_causal kindred_ring)
