kindred_library(kindred_types
  SOURCES action_runner.cc bitfield.cc collection.cc element_commands.cc element_request.cc elements.cc excerpt.cc
          floats.cc geo_hash.cc geo_search.cc hyperloglog.cc list_commands.cc list_places.cc mutation.cc read_answer.cc resolution.cc sorted_set.cc stream.cc stream_commands.cc
          stream_excerpt.cc stream_groups.cc stream_outcomes.cc stream_requests.cc string_read.cc transaction.cc workspace.cc draft.cc version_actions.cc joined_pops.cc
          difference.cc overlay.cc workspace_overlay.cc
  DEPENDS kindred_causal kindred_keyspace kindred_ring
  APART list_commands.cc)
