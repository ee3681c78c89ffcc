kindred_test(io_test SOURCES block_cache_test.cc io_test.cc DEPENDS kindred_io LABELS threads)
