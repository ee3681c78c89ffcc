kindred_test(load_test DEPENDS kindred_core kindred_load)
