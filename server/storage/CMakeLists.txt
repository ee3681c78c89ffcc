kindred_room(kindred_storage
  HOT direct_store.cc key_prefetcher.cc split_records.cc threaded_store.cc write_group.cc
  WARM large_writer.cc large_writes.cc range_scan.cc batch_rewriter.cc storage_threads.cc
  COLD salvage.cc saved_replicas.cc
  DEPENDS kindred_record kindred_plugin_api kindred_causal kindred_types Threads::Threads)
