kindred_test(entropy_test DEPENDS kindred_data)
