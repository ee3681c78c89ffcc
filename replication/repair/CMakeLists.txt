kindred_room(kindred_repair
  COLD anti_entropy.cc ownership_handoff.cc exchange.cc exchange_keys.cc bootstrap.cc hinted_handoff.cc sweep.cc tree_keeper.cc
  DEPENDS kindred_coordinator kindred_core kindred_entropy kindred_replica)
