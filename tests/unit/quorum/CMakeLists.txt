kindred_test(quorum_test DEPENDS kindred_core)
