kindred_test(plugins_lmdb_test DEPENDS kindred_lmdb LABELS threads)
