kindred_test(waiting_test DEPENDS kindred_core)
