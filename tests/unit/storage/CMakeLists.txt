kindred_test(storage_test SOURCES direct_store_test.cc large_writes_test.cc split_records_test.cc threaded_store_test.cc
          deferred_writes_test.cc write_group_test.cc
  DEPENDS kindred_storage kindred_memory kindred_decorators kindred_types
  LABELS threads)

kindred_test(salvage_test SOURCES salvage_test.cc DEPENDS kindred_storage kindred_rocksdb)

kindred_test(saved_copies_test SOURCES saved_copies_test.cc DEPENDS kindred_storage kindred_lmdb)
