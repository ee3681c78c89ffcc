kindred_library(kindred_keyspace SOURCES full_key.cc key_groups.cc key_partitions.cc keyspace.cc keyspace_words.cc
                DEPENDS kindred_ring)
