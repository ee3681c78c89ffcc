# Each source file holds the table entries, argument parsing and replies of its commands.
kindred_room(kindred_commands
  WARM bitmaps.cc blocking_move.cc connection.cc elements.cc exec.cc gather.cc geo.cc geo_search.cc hashes.cc hyperloglogs.cc
       key_wait.cc keys.cc lcs.cc list_pops.cc lists.cc move_element.cc options.cc pop_first.cc pubsub.cc
       read.cc scan.cc scores.cc
       scripts.cc set_algebra.cc sets.cc sort.cc sorted_algebra.cc sorted_pops.cc
       sorted_sets.cc stages.cc store_members.cc stream_groups.cc stream_ids.cc stream_reads.cc streams.cc strings.cc
       transactions.cc versions.cc watch.cc
  COLD acl.cc backup.cc client_modes.cc client_tracking.cc clients.cc cluster.cc config.cc databases.cc dump.cc
       families.cc functions.cc introspection.cc keyspaces.cc latency.cc library_load.cc memory.cc monitor.cc moves.cc
       pause.cc geo_format.cc ring.cc ring_changes.cc ring_status.cc running_scripts.cc save.cc server.cc slowlog.cc
       stream_info.cc
  DEPENDS kindred_rdb kindred_session)

# Writes docs/commands.md and docs/commands/, which a unit test compares with the committed pages.
add_executable(kindred-command-docs docs_main.cc)
target_link_libraries(kindred-command-docs PRIVATE kindred_commands)
