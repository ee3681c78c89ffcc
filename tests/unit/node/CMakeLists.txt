kindred_test(node_test
  SOURCES copies_test.cc cut_writes_test.cc deadlines_test.cc exchange_test.cc exchange_world.cc flush_test.cc handoff_test.cc
          keyspace_test.cc large_collection_test.cc large_string_test.cc modify_test.cc moves_test.cc
          forward_test.cc read_test.cc recording_ports.cc scan_test.cc unknown_layers_test.cc
          sloppy_test.cc storage_fault_test.cc transfer_test.cc tree_test.cc waits_test.cc write_test.cc
  DEPENDS kindred_shard kindred_peer kindred_record)
