kindred_test(storage_test SOURCES non_blocking_engine_test.cc large_writes_test.cc paged_store_test.cc
  blocking_engine_test.cc deferred_writes_test.cc write_group_test.cc
  DEPENDS kindred_memory kindred_storage kindred_decorators LABELS threads)

kindred_test(salvage_test SOURCES salvage_test.cc DEPENDS kindred_rocksdb kindred_storage)

kindred_test(saved_replicas_test SOURCES saved_replicas_test.cc DEPENDS kindred_lmdb kindred_storage)
