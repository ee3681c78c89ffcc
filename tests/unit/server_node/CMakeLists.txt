kindred_test(server_node_test
  SOURCES admin_server_test.cc backup_files_test.cc batch_delay_test.cc boot_test.cc gossip_count_test.cc key_counts_test.cc large_pace_test.cc mailbox_test.cc node_directory_test.cc node_files_test.cc part_queue_test.cc peer_links_test.cc
          messages_ahead_test.cc node_components_test.cc peer_messages_test.cc
  DEPENDS kindred_server_node
  LABELS threads)
