kindred_room(kindred_core
  HOT local_replicas.cc replica_tree.cc local_key_state.cc key_loads.cc live_count.cc round_marks.cc shard_core.cc
  WARM dead_records.cc expiry_index.cc large_keys.cc woken_retries.cc
  DEPENDS kindred_causal kindred_entropy kindred_hints kindred_keyspace kindred_membership kindred_quorum kindred_ring
          kindred_types)
