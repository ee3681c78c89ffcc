kindred_room(kindred_reaping
  COLD reaper.cc reaper_replicas.cc round_voter.cc
  DEPENDS kindred_core)
