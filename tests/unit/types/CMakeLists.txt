kindred_test(types_test
  SOURCES bitfield_test.cc collection_test.cc elements_test.cc geo_test.cc hyperloglog_test.cc list_test.cc mutation_test.cc numbers_test.cc
          sorted_set_test.cc stream_test.cc fingerprint_test.cc outcome_bytes_test.cc staged_key_test.cc difference_test.cc
  DEPENDS kindred_types)
