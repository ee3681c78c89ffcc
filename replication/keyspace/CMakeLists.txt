kindred_room(kindred_keyspace
  WARM full_key.cc key_groups.cc key_partitions.cc keyspace.cc keyspace_parser.cc
  DEPENDS kindred_ring)
