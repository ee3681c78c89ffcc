kindred_room(kindred_causal
  HOT clock.cc context.cc state.cc value.cc write.cc
  DEPENDS Boost::headers)
