kindred_library(kindred_quorum HOT SOURCES quorum.cc vote_count.cc DEPENDS kindred_causal kindred_ring)
