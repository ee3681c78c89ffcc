kindred_room(kindred_entropy
  WARM budget.cc latencies.cc tree.cc
  COLD descent.cc saved_replica.cc tree_build.cc
  DEPENDS kindred_causal kindred_ring)
