kindred_room(kindred_types
  WARM bitfield.cc collection.cc difference.cc element_commands.cc element_request.cc elements.cc collection_subset.cc
       fingerprint.cc floats.cc geo_hash.cc geo_search.cc hyperloglog.cc list_commands.cc list_positions.cc mutation.cc
       outcome_bytes.cc overlay.cc read_answer.cc read_reply.cc resolution.cc sorted_set.cc staged_key.cc
       staged_write.cc stream.cc stream_commands.cc stream_subset.cc stream_groups.cc stream_outcomes.cc
       stream_requests.cc string_read.cc workspace.cc workspace_overlay.cc
  DEPENDS kindred_causal kindred_keyspace kindred_ring)
