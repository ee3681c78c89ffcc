kindred_library(kindred_causal HOT SOURCES clock.cc context.cc state.cc value.cc write.cc DEPENDS Boost::headers)
