kindred_library(kindred_storage HOT
  SOURCES direct_store.cc key_prefetcher.cc split_records.cc split_rewriting.cc storage_threads.cc threaded_store.cc write_group.cc
          large_writer.cc large_writes.cc range_scan.cc salvage.cc saved_copies.cc
  DEPENDS kindred_record kindred_plugin_api kindred_causal kindred_types Threads::Threads)
