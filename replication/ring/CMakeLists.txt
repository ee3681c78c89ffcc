kindred_room(kindred_ring
  HOT slot.cc
  WARM flow.cc ring.cc walk.cc
  COLD claim.cc share.cc tokens.cc)
