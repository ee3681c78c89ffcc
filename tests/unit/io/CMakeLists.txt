kindred_test(io_test DEPENDS kindred_storage LABELS threads)
