kindred_test(load_test DEPENDS kindred_session)
