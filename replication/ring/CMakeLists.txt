kindred_room(kindred_ring
  WARM flow.cc ring.cc slot.cc walk.cc
  COLD claim.cc share.cc tokens.cc)
