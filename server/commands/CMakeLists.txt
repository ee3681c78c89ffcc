# A command has one home: its row, its arguments and its replies.
kindred_library(kindred_commands
  SOURCES acl.cc backup.cc bitmaps.cc client_modes.cc client_tracking.cc clients.cc cluster.cc config.cc connection.cc
          databases.cc dump.cc elements.cc
          exec.cc families.cc gather.cc functions.cc geo.cc geo_search.cc hashes.cc hyperloglogs.cc introspection.cc keys.cc keyspaces.cc
          key_wait.cc latency.cc lcs.cc library_load.cc list_pops.cc lists.cc memory.cc monitor.cc move_element.cc moves.cc options.cc pause.cc
          places.cc pop_first.cc pubsub.cc read.cc ring.cc ring_changes.cc ring_status.cc running_scripts.cc save.cc scan.cc scores.cc
          script_commands.cc script_keys.cc script_order.cc script_request.cc script_run.cc script_sharing.cc queue_draft.cc scripts.cc
          server.cc set_algebra.cc sets.cc slowlog.cc sort.cc sorted_algebra.cc sorted_pops.cc sorted_sets.cc stages.cc
          store_members.cc stream_groups.cc stream_ids.cc stream_info.cc stream_reads.cc streams.cc strings.cc transactions.cc
          versions.cc watch.cc
  DEPENDS kindred_rdb kindred_session)

# Writes docs/commands.md and docs/commands/, which a unit test compares with the committed pages.
add_executable(kindred-command-docs docs_main.cc)
target_link_libraries(kindred-command-docs PRIVATE kindred_commands)
