kindred_test(record_test
  SOURCES bytes_test.cc key_test.cc large_records_test.cc node_file_test.cc record_test.cc saved_copy_test.cc
          log_record_test.cc
  DEPENDS kindred_record kindred_atomic)
