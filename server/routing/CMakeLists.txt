# Between the keys that clients name and those that the store holds. No I/O.
kindred_library(kindred_routing SOURCES key_carrier.cc key_layout.cc key_router.cc regrouper.cc
  DEPENDS kindred_keyspace kindred_membership kindred_quorum kindred_record kindred_types)
