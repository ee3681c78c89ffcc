kindred_room(kindred_expiry
  WARM expiry_watch.cc
  DEPENDS kindred_core)
