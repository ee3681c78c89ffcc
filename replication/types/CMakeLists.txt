kindred_room(kindred_types
  WARM action_runner.cc bitfield.cc collection.cc difference.cc draft.cc element_commands.cc element_request.cc
       elements.cc excerpt.cc floats.cc geo_hash.cc geo_search.cc hyperloglog.cc joined_pops.cc list_commands.cc
       list_places.cc mutation.cc overlay.cc read_answer.cc resolution.cc sorted_set.cc stream.cc stream_commands.cc
       stream_excerpt.cc stream_groups.cc stream_outcomes.cc stream_requests.cc string_read.cc transaction.cc
       version_actions.cc workspace.cc workspace_overlay.cc
  DEPENDS kindred_causal kindred_keyspace kindred_ring)
