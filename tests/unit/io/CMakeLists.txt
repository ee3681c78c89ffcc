kindred_test(io_test DEPENDS kindred_io LABELS threads)
