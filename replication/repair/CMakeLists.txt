kindred_room(kindred_repair
  COLD anti_entropy.cc departure.cc exchange.cc exchange_keys.cc fill.cc handoff.cc sweep.cc tree_keeper.cc
  DEPENDS kindred_coordinator kindred_core kindred_entropy kindred_replica)
