# Maps client key names to stored keys and migrates keys. This module does no I/O.
kindred_room(kindred_routing
  WARM key_layout.cc key_router.cc
  COLD key_migrator.cc migration_driver.cc
  DEPENDS kindred_keyspace kindred_membership kindred_quorum kindred_record kindred_types)
